# An image that stands in for etcd's: the same program paths, ports and command, and no shell.
# See docs/installing.md.

# Has Node.js and npm. Its Node.js goes into the image.
ARG BUILDER=docker.io/library/node:26-bookworm-slim
# Has the C and C++ libraries of the builder's release, and /tmp.
ARG BASE=gcr.io/distroless/cc-debian12

FROM ${BUILDER} AS build
WORKDIR /src
COPY package.json package-lock.json .npmrc ./
RUN npm ci --ignore-scripts --no-audit --no-fund
COPY . .
# The commit that the program names; .git is not copied.
ARG ETCDKIT_COMMIT
RUN node scripts/archive.js --image /image
# Node.js needs this library, which the base may lack.
RUN install -D -t /image/usr/lib /usr/lib/*-linux-gnu/libatomic.so.1

FROM ${BASE}
COPY --from=build /image/usr/ /usr/
# As in etcd's image the user is root, because kubeadm's keys belong to root. Any other user works.
COPY --from=build --chown=65532:0 /image/state/ /var/
COPY --from=build --chown=65532:0 /image/state/ /var/lib/
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
# Shows that the program runs on this base, and fills its compile caches.
RUN ["/usr/local/bin/etcdkit", "exec", "--", "etcdctl", "get", "key"]
RUN ["/usr/local/bin/etcd", "--version"]
WORKDIR /var/lib/etcd
EXPOSE 2379 2380
CMD ["/usr/local/bin/etcd"]
