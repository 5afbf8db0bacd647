// The test adds newClient from the manual.
package client

import (
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
)

func TestWatchSeesPut(t *testing.T) {
	client := newClient(t)
	put, err := client.Put(t.Context(), "color", "green")
	if err != nil {
		t.Fatal(err)
	}
	response := <-client.Watch(t.Context(), "color", clientv3.WithRev(put.Header.Revision))
	if len(response.Events) != 1 || string(response.Events[0].Kv.Value) != "green" {
		t.Fatalf("got %v", response)
	}
}
