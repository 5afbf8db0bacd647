import type { RpcMethod } from '../../protocol/grpc/transport.js';
import { GrpcCode, RpcError } from '../../protocol/proto/errors.js';
import {
  HealthCheckResponse,
  HealthCheckResponse_ServingStatus,
} from '../../protocol/proto/gen/health/v1/health.js';
import { SERVICES } from '../../protocol/proto/services.js';
import { serverStreamMethod, unaryMethod } from './methods.js';
import type { ServingStatus } from './serving-status.js';

/** The empty service name stands for the whole server. All other names are unknown services. */
const WHOLE_SERVER = '';

/** The service grpc.health.v1.Health. */
export function healthService(serving: ServingStatus): RpcMethod[] {
  const { health: definitions } = SERVICES;
  const { SERVICE_UNKNOWN } = HealthCheckResponse_ServingStatus;
  return [
    unaryMethod(definitions.check, ({ service }) => {
      if (service !== WHOLE_SERVER) throw new RpcError(GrpcCode.NotFound, 'unknown service');
      return { status: serving.current };
    }),
    unaryMethod(definitions.list, () => ({
      statuses: { [WHOLE_SERVER]: { status: serving.current } },
    })),
    serverStreamMethod(definitions.watch, async ({ service }, stream) => {
      const send = (status: HealthCheckResponse_ServingStatus): void => {
        stream.send(HealthCheckResponse.encode({ status }).finish());
      };
      if (service !== WHOLE_SERVER) {
        send(SERVICE_UNKNOWN);
        return;
      }
      send(serving.current);
      stream.onClose(serving.onChange(() => send(serving.current)));
    }),
  ];
}
