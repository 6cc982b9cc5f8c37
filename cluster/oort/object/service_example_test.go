package object_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/halleycomet/halley/cluster/oort"
	"github.com/halleycomet/halley/cluster/oort/object"
)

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
