package main

import (
	"context"
	"sync/atomic"

	"github.com/IBM/sarama"

	"ottla/clients/suite"
)

// member consumes in a group until it leaves.
type member struct {
	partitions, generation atomic.Int32
	topic                  string
	leave                  func()
}

func (m *member) Setup(session sarama.ConsumerGroupSession) error {
	m.generation.Store(session.GenerationID())
	m.partitions.Store(int32(len(session.Claims()[m.topic])))
	return nil
}

func (m *member) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (m *member) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		session.MarkMessage(message, "")
	}
	return nil
}

func (m *member) await(partitions int32) {
	suite.Until("a member gets its partitions", func() bool { return m.partitions.Load() == partitions })
}

func join(topic, name string, config *sarama.Config) *member {
	group := suite.Must(sarama.NewConsumerGroup(suite.Brokers(), prefix+name, config))
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	m := &member{topic: topic, leave: func() { cancel(); <-done; suite.OK(group.Close()) }}
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			if err := group.Consume(ctx, []string{topic}, m); ctx.Err() == nil {
				suite.OK(err)
			}
		}
	}()
	return m
}

func assignors(topic string) {
	// Release 1.38 has no constructors for strategies.
	strategies := []sarama.BalanceStrategy{
		sarama.BalanceStrategyRange, sarama.BalanceStrategyRoundRobin, sarama.BalanceStrategySticky,
	}
	for _, strategy := range strategies {
		config := settings()
		config.Consumer.Group.Rebalance.GroupStrategies = []sarama.BalanceStrategy{strategy}
		first, second := join(topic, strategy.Name(), config), join(topic, strategy.Name(), config)
		first.await(2)
		second.await(2)
		first.leave()
		second.await(4)
		second.leave()
	}
	suite.Cell("assignors", "range, round robin, sticky")
}

func staticMember(topic string) {
	instance := func(id string) *member {
		config := settings()
		config.Consumer.Group.InstanceId = id
		return join(topic, "static", config)
	}
	first := instance("one")
	first.await(4)
	second := instance("two")
	first.await(2)
	second.await(2)
	second.leave()
	again := instance("two")
	again.await(2)
	suite.Check(again.generation.Load() == second.generation.Load(), "no rebalance for a static member")
	again.leave()
	first.leave()
	suite.Cell("static membership", "comes back without a rebalance")
}

// commits uses OffsetCommit version 1 in release 1.38.
func commits(admin sarama.ClusterAdmin, topic string) {
	config := settings()
	config.Consumer.Offsets.AutoCommit.Enable = true
	defer join(topic, "commits", config).leave()
	suite.Until("the group commits the end offset", func() bool {
		return committedOffset(admin, prefix+"commits", topic) == suite.Records/suite.Partitions
	})
	suite.Cell("groups, commits", "yes")
}

func committedOffset(admin sarama.ClusterAdmin, group, topic string) int64 {
	return suite.Must(admin.ListConsumerGroupOffsets(group, map[string][]int32{topic: {0}})).GetBlock(topic, 0).Offset
}
