// A server with the JSON API of Google Cloud Storage for the tests. It keeps the objects in memory,
// and prints its address when it listens. The bucket `backups` exists.
package main

import (
	"fmt"
	"log"
	"net"
	"net/http"

	"github.com/fsouza/fake-gcs-server/fakestorage"
)

func main() {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	address := listener.Addr().String()
	server, err := fakestorage.NewServerWithOptions(fakestorage.Options{
		NoListener:  true,
		Scheme:      "http",
		ExternalURL: "http://" + address,
		PublicHost:  address,
	})
	if err != nil {
		log.Fatal(err)
	}
	server.CreateBucketWithOpts(fakestorage.CreateBucketOpts{Name: "backups"})
	fmt.Println(address)
	log.Fatal(http.Serve(listener, server.HTTPHandler()))
}
