// Tests segmentio/kafka-go.
package main

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/segmentio/kafka-go"

	"ottla/clients/suite"
)

const maxWait = 2 * time.Second

var ctx = context.Background()

func main() { suite.Main(matrix, read) }

func reader(topic string, partition int) *kafka.Reader {
	return kafka.NewReader(kafka.ReaderConfig{
		Brokers: suite.Brokers(), Topic: topic, Partition: partition, MaxWait: maxWait, IsolationLevel: kafka.ReadCommitted,
	})
}

func read(topic string, since time.Time) {
	for partition := range suite.Must(kafka.LookupPartitions(ctx, "tcp", suite.Brokers()[0], topic)) {
		leader := suite.Must(kafka.DialLeader(ctx, "tcp", suite.Brokers()[0], topic, partition))
		next, end, err := leader.ReadOffsets()
		suite.OK(err)
		records := reader(topic, partition)
		if !since.IsZero() {
			suite.OK(records.SetOffsetAt(ctx, since))
			next = records.Offset()
		}
		for next >= 0 && next < end {
			message := suite.Must(records.ReadMessage(ctx))
			suite.Check(message.Offset >= next, "offset %d or later, got %d", next, message.Offset)
			suite.Print(partition, message.Offset, message.Key, message.Value)
			next = message.Offset + 1
		}
	}
}

func matrix() {
	client := &kafka.Client{Addr: kafka.TCP(suite.Brokers()...), Timeout: time.Minute}
	for codec, name := range suite.Codecs {
		create(client, "kafka-go-"+name)
		produce("kafka-go-"+name, kafka.Compression(codec))
		consume(client, "kafka-go-"+name)
		suite.Cell(name, "10,000")
	}
	suite.Cell("keys, nulls, headers, order", "same")
	suite.Cell("largest record", "900 KB")
	suite.Cell("groups, commits", "yes")
	seek("kafka-go-none")
	assignors("kafka-go-none")
	administer(client, "kafka-go-gzip")
	for _, feature := range []string{"idempotent producer", "static membership", "transactions", "consumer groups (KIP-848)"} {
		suite.Cell(feature, "client has none")
	}
}

func create(client *kafka.Client, topic string) {
	topics := []kafka.TopicConfig{{Topic: topic, NumPartitions: 3, ReplicationFactor: 1}}
	suite.OK(suite.Must(client.CreateTopics(ctx, &kafka.CreateTopicsRequest{Topics: topics})).Errors[topic])
	grown := []kafka.TopicPartitionsConfig{{Name: topic, Count: suite.Partitions}}
	suite.OK(suite.Must(client.CreatePartitions(ctx, &kafka.CreatePartitionsRequest{Topics: grown})).Errors[topic])
}

func produce(topic string, codec kafka.Compression) {
	writer := kafka.Writer{
		Addr:         kafka.TCP(suite.Brokers()...),
		Topic:        topic,
		Compression:  codec,
		RequiredAcks: kafka.RequireAll,
		WriteTimeout: time.Minute,
		Balancer:     kafka.BalancerFunc(func(message kafka.Message, _ ...int) int { return message.Partition }),
		// The shared transport may still have the metadata from before the topic grew.
		Transport: &kafka.Transport{},
	}
	var messages []kafka.Message
	for n := range suite.Records {
		messages = append(messages, kafka.Message{
			Partition: n % suite.Partitions,
			Key:       suite.Key(n),
			Value:     suite.Value(n),
			Headers:   []kafka.Header{{Key: "n", Value: suite.Header(n)}},
			Time:      suite.Time(n),
		})
	}
	suite.OK(writer.WriteMessages(ctx, messages...))
	suite.OK(writer.Close())
}

func consume(client *kafka.Client, topic string) {
	member := kafka.NewReader(kafka.ReaderConfig{Brokers: suite.Brokers(), Topic: topic, GroupID: topic, MaxWait: maxWait})
	next, last := []int{0, 1, 2, 3}, make([]kafka.Message, suite.Partitions)
	for range suite.Records {
		message := suite.Must(member.FetchMessage(ctx))
		suite.Verify(next[message.Partition], message.Key, message.Value, message.Headers[0].Value)
		next[message.Partition] += suite.Partitions
		last[message.Partition] = message
	}
	suite.OK(member.CommitMessages(ctx, last...))
	suite.OK(member.Close())
	request := &kafka.OffsetFetchRequest{GroupID: topic, Topics: map[string][]int{topic: {0, 1, 2, 3}}}
	var committed int64
	for _, partition := range suite.Must(client.OffsetFetch(ctx, request)).Topics[topic] {
		committed += partition.CommittedOffset
	}
	suite.Check(committed == suite.Records, "all records are committed, got %d", committed)
}

func seek(topic string) {
	records := reader(topic, 1)
	suite.OK(records.SetOffset(700))
	suite.Check(suite.Must(records.ReadMessage(ctx)).Offset == 700, "a seek to offset 700")
	suite.OK(records.SetOffsetAt(ctx, suite.Time(400)))
	suite.Check(suite.Must(records.ReadMessage(ctx)).Offset == 100, "offset 100 for its time")
	suite.OK(records.Close())
	suite.Cell("seek by offset and time", "yes")
}

// join returns a member of a group and the number of its partitions.
func join(topic string, balancer kafka.GroupBalancer) (*kafka.ConsumerGroup, *atomic.Int32) {
	group := suite.Must(kafka.NewConsumerGroup(kafka.ConsumerGroupConfig{
		ID:                "kafka-go-" + balancer.ProtocolName(),
		Brokers:           suite.Brokers(),
		Topics:            []string{topic},
		GroupBalancers:    []kafka.GroupBalancer{balancer},
		HeartbeatInterval: 300 * time.Millisecond,
	}))
	var partitions atomic.Int32
	go func() {
		for {
			switch generation, err := group.Next(ctx); err {
			case nil:
				partitions.Store(int32(len(generation.Assignments[topic])))
			case kafka.ErrGroupClosed:
				return
			}
		}
	}()
	return group, &partitions
}

func assignors(topic string) {
	for _, balancer := range []kafka.GroupBalancer{kafka.RangeGroupBalancer{}, kafka.RoundRobinGroupBalancer{}} {
		first, ofFirst := join(topic, balancer)
		second, ofSecond := join(topic, balancer)
		suite.Until("two members share four partitions", func() bool { return ofFirst.Load() == 2 && ofSecond.Load() == 2 })
		suite.OK(first.Close())
		suite.Until("the remaining member gets all partitions", func() bool { return ofSecond.Load() == 4 })
		suite.OK(second.Close())
	}
	suite.Cell("assignors", "range, round robin")
}

func administer(client *kafka.Client, topic string) {
	retention := kafka.AlterConfigRequestConfig{Name: "retention.ms", Value: "86400000"}
	suite.Must(client.AlterConfigs(ctx, &kafka.AlterConfigsRequest{Resources: []kafka.AlterConfigRequestResource{
		{ResourceType: kafka.ResourceTypeTopic, ResourceName: topic, Configs: []kafka.AlterConfigRequestConfig{retention}},
	}}))
	described := suite.Must(client.DescribeConfigs(ctx, &kafka.DescribeConfigsRequest{Resources: []kafka.DescribeConfigRequestResource{
		{ResourceType: kafka.ResourceTypeTopic, ResourceName: topic, ConfigNames: []string{retention.Name}},
	}}))
	suite.Check(described.Resources[0].ConfigEntries[0].ConfigValue == retention.Value, "the new retention")
	groups := suite.Must(client.ListGroups(ctx, &kafka.ListGroupsRequest{})).Groups
	isOurs := func(group kafka.ListGroupsResponseGroup) bool { return group.GroupID == topic }
	suite.Check(slices.ContainsFunc(groups, isOurs), "the group is listed")
	suite.OK(suite.Must(client.DeleteGroups(ctx, &kafka.DeleteGroupsRequest{GroupIDs: []string{topic}})).Errors[topic])
	suite.OK(suite.Must(client.DeleteTopics(ctx, &kafka.DeleteTopicsRequest{Topics: []string{topic}})).Errors[topic])
	suite.Cell("administering", "create, grow, configure, list and delete groups, delete")
}
