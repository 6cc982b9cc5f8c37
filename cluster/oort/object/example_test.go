package object_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"sync"

	"github.com/halleycomet/halley/cluster/oort"
	"github.com/halleycomet/halley/cluster/oort/object"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/node"
)

// Two comets share a map. Usually each is a process of its own.
func Example() {
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()

	start := func(others ...string) *object.Map[string, int] {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			log.Fatal(err)
		}
		links := oort.DefaultConfig()
		links.Static = others
		n, err := node.New(node.Config{Listener: ln, Secret: "known to all comets of this cloud", Links: &links})
		if err != nil {
			log.Fatal(err)
		}
		n.Server().SetPolicy(comet.DefaultPolicy{}) // Static links need rules or a policy. This one allows everything.
		scores, err := object.NewMap[string, int](n.Cloud(), "scores")
		if err != nil {
			log.Fatal(err)
		}
		running.Go(func() {
			defer scores.Close()
			if err := n.Run(ctx); err != nil {
				log.Print(err)
			}
		})
		return scores
	}
	first := start()
	second := start(first.Self())

	changes := make(chan object.MapChange[string, int], 2) // the entry comes, and goes with its comet
	second.Listen(func(c object.MapChange[string, int]) { changes <- c })
	if err := first.Put("ann", 3); err != nil {
		log.Print(err)
		return
	}
	c := <-changes
	fmt.Println(c.Key, "has", c.New)
	score, owner, _ := second.Find("ann")
	fmt.Println(score, owner == first.Self())
	// Output:
	// ann has 3
	// 3 true
}

// Each room lives on one comet, and any comet can ask for its topic.
func ExampleService() {
	var cloud *oort.Cloud // node.Cloud()
	here := map[string]string{"lobby": "Welcome"}
	topics, err := object.NewService(cloud, "topics", func(_ context.Context, _, room string) (string, error) {
		if topic, ok := here[room]; ok {
			return topic, nil
		}
		return "", object.ErrIgnored
	})
	if err != nil {
		log.Fatal(err)
	}
	defer topics.Close()

	fmt.Println(topics.CallOwner(context.Background(), "lobby"))
	if _, err := topics.CallOwner(context.Background(), "attic"); errors.Is(err, object.ErrIgnored) {
		fmt.Println("no comet has that room")
	}
	// Output:
	// Welcome <nil>
	// no comet has that room
}
