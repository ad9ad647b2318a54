// Prints the offsets that a Go client reads from a topic, up to the last one: read CLIENT ADDRESS TOPIC LAST
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	client, address, topic, last := os.Args[1], os.Args[2], os.Args[3], os.Args[4]
	got := func(offset int64) {
		fmt.Println(offset)
		if fmt.Sprint(offset) == last {
			os.Exit(0)
		}
	}
	if client == "kafka-go" {
		reader := kafka.NewReader(kafka.ReaderConfig{Brokers: []string{address}, Topic: topic})
		for {
			message, err := reader.ReadMessage(context.Background())
			if err != nil {
				log.Fatal(err)
			}
			got(message.Offset)
		}
	}
	consumer, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ConsumeTopics(topic))
	if err != nil {
		log.Fatal(err)
	}
	for {
		consumer.PollFetches(context.Background()).EachRecord(func(record *kgo.Record) { got(record.Offset) })
	}
}
