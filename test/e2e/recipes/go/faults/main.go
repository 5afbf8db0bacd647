// Prints what etcd's client sees of one fault. test/interop/faults compares the output under
// `etcdkit exec` with that on an etcd to which the real thing happens.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

var (
	ctx       = context.Background()
	endpoints = strings.Split(os.Getenv("ETCDCTL_ENDPOINTS"), ",")
	client    = connect(endpoints[0], os.Getenv("ETCDCTL_USER"))
)

func main() {
	name := os.Args[1]
	changes := watch(ctx, client)
	seen := put(client, "1")
	next(changes)
	switch name {
	case "compact":
		fault(name)
		next(changes)
		next(client.Watch(ctx, "k", clientv3.WithRev(seen+1)))
		get(ctx, client, clientv3.WithRev(seen))
	case "expire-leases", "clock/9s":
		lease := must(client.Grant(ctx, 8)).ID
		put(client, "2", clientv3.WithLease(lease))
		next(changes)
		fault(name)
		next(changes)
		_, err := client.KeepAliveOnce(ctx, lease)
		_, isAlive := <-must(client.KeepAlive(ctx, lease))
		fmt.Println("lease:", err, isAlive, must(client.TimeToLive(ctx, lease)).TTL)
		put(client, "3", clientv3.WithLease(lease))
	case "expire-tokens":
		anonymous := connect(endpoints[0], "")
		token := must(anonymous.Authenticate(ctx, "root", os.Getenv("ETCDCTL_PASSWORD"))).Token
		fault(name)
		withToken := metadata.AppendToOutgoingContext(ctx, "token", token)
		_, err := pb.NewKVClient(anonymous.ActiveConnection()).Range(withToken, &pb.RangeRequest{Key: []byte("k")})
		fmt.Println("old token:", err)
		// The open stream still has the old token, and other calls get a new one.
		next(watch(ctx, client))
		put(client, "2")
		next(changes)
	case "disconnect", "restart", "kill", "stop":
		stream := must(pb.NewLeaseClient(client.ActiveConnection()).LeaseKeepAlive(ctx))
		must(0, stream.Send(&pb.LeaseKeepAliveRequest{ID: 1}))
		must(stream.Recv())
		fault(name)
		_, err := stream.Recv()
		fmt.Println("stream:", status.Code(err))
		if name == "kill" || name == "stop" {
			get(briefly(), client)
			fault("recover")
		}
		put(connect(endpoints[0], ""), "2")
		next(changes)
	case "blackhole", "half-open":
		fault(name)
		get(briefly(), client)
		fmt.Println("connection:", client.ActiveConnection().GetState())
		other := connect(endpoints[0], "")
		if name == "blackhole" {
			get(briefly(), other)
			fault("heal")
			put(other, "2")
		} else {
			put(other, "2")
			silent(changes)
			fault("heal")
		}
		next(changes)
	case "drop-reply":
		fault(name)
		_, err := client.Put(ctx, "other", "")
		fmt.Println("put:", status.Code(err), "version", must(client.Get(ctx, "other")).Kvs[0].Version)
	case "restore":
		fault("checkpoint")
		put(client, "lost")
		next(changes)
		fault(name)
		get(ctx, client)
		get(ctx, client, clientv3.WithRev(seen+1))
		// The watch resumes after the revision of "lost", and so misses one write.
		put(client, "missed")
		put(client, "2")
		next(changes)
	case "reset":
		fault(name)
		next(changes)
	case "rollback":
		fault("checkpoint")
		must(client.Delete(ctx, "k"))
		next(changes)
		fault(name)
		next(changes)
	case "slow-disk/300ms":
		fault(name)
		started := time.Now()
		put(client, "2")
		fmt.Println("slow:", time.Since(started) > 250*time.Millisecond)
		next(changes)
	case "isolate/follower", "partition/follower/leader":
		lonely := chooseRoles(name)
		leading := watch(clientv3.WithRequireLeader(ctx), lonely.client)
		patient := watch(ctx, lonely.client)
		fault(lonely.fault)
		put(lonely.leader, "2")
		get(ctx, lonely.client, clientv3.WithSerializable())
		get(briefly(), lonely.client)
		next(leading)
		fault("heal")
		next(patient)
		client = lonely.leader
	default:
		panic(name)
	}
	get(ctx, client)
}

type roles struct {
	client, leader *clientv3.Client
	fault          string
}

// chooseRoles chooses the follower that the fault cuts off, once that has applied all writes.
func chooseRoles(fault string) roles {
	leader := slices.IndexFunc(endpoints, func(endpoint string) bool {
		found := must(client.Status(ctx, endpoint))
		return found.Leader == found.Header.MemberId
	})
	follower := (leader + 1) % len(endpoints)
	names := strings.NewReplacer("leader", fmt.Sprint("m", leader+1), "follower", fmt.Sprint("m", follower+1))
	found := roles{connect(endpoints[follower], ""), connect(endpoints[leader], ""), names.Replace(fault)}
	must(found.client.Get(ctx, "k"))
	return found
}

func connect(endpoint, user string) *clientv3.Client {
	config := clientv3.Config{Endpoints: []string{endpoint}}
	if user != "" {
		config.Username, config.Password = user, os.Getenv("ETCDCTL_PASSWORD")
	}
	return must(clientv3.New(config))
}

func fault(path string) {
	var answer struct{ Error string }
	response := must(http.Post(os.Getenv("ETCDKIT_FAULT_URL")+"/"+path, "", nil))
	must(0, json.NewDecoder(response.Body).Decode(&answer))
	if response.StatusCode != http.StatusOK {
		panic(answer.Error)
	}
}

// briefly is for calls that must get no answer.
func briefly() context.Context {
	short, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
	context.AfterFunc(short, cancel)
	return short
}

func watch(ctx context.Context, client *clientv3.Client) clientv3.WatchChan {
	return client.Watch(ctx, "", clientv3.WithPrefix())
}

func put(client *clientv3.Client, value string, options ...clientv3.OpOption) int64 {
	response, err := client.Put(ctx, "k", value, options...)
	if err != nil {
		fmt.Println("put:", err)
		return 0
	}
	fmt.Println("put:", value, "at", response.Header.Revision)
	return response.Header.Revision
}

func get(ctx context.Context, client *clientv3.Client, options ...clientv3.OpOption) {
	response, err := client.Get(ctx, "k", options...)
	if deadline, ok := ctx.Deadline(); err != nil && ok && time.Until(deadline) < 10*time.Millisecond {
		// The text depends on whether the client or the server notices the deadline first.
		fmt.Println("get: no answer")
	} else if err != nil {
		fmt.Println("get:", err)
	} else if response.Count == 0 {
		fmt.Println("get: nothing at", response.Header.Revision)
	} else {
		fmt.Printf("get: %s at %d\n", response.Kvs[0].Value, response.Header.Revision)
	}
}

func next(changes clientv3.WatchChan) {
	response := <-changes
	if len(response.Events) == 0 {
		fmt.Println("watch:", response.Err(), response.Canceled, response.CompactRevision)
	}
	for _, event := range response.Events {
		fmt.Printf("watch: %s %s=%s at %d\n", event.Type, event.Kv.Key, event.Kv.Value, event.Kv.ModRevision)
	}
}

func silent(changes clientv3.WatchChan) {
	select {
	case <-changes:
		panic("the watch is not silent")
	case <-briefly().Done():
		fmt.Println("watch: silent")
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
