// Package suite has what the tests of all Go clients share: the command line, the records and the checks.
package suite

import (
	"bytes"
	"fmt"
	"log"
	"os"
	"strconv"
	"time"
)

// The size of each test topic.
const (
	Records    = 10_000
	Partitions = 4
)

// Codecs are in the order of their numbers in the protocol.
var Codecs = []string{"none", "gzip", "snappy", "lz4", "zstd"}

// Main runs "PROGRAM BROKER", which fills a column of the matrix in docs/reference/clients.md, or "PROGRAM BROKER TOPIC [MILLIS]",
// which prints a topic from its start or from a time. A zero time stands for the start.
func Main(matrix func(), read func(topic string, since time.Time)) {
	switch len(os.Args) {
	case 2:
		time.AfterFunc(10*time.Minute, func() { panic("timed out") })
		matrix()
	case 3:
		read(os.Args[2], time.Time{})
	case 4:
		read(os.Args[2], time.UnixMilli(Must(strconv.ParseInt(os.Args[3], 10, 64))))
	default:
		log.Fatalf("usage: %s BROKER [TOPIC [MILLIS]]", os.Args[0])
	}
}

// Brokers returns the bootstrap servers.
func Brokers() []string { return os.Args[1:2] }

// Cell reports the outcome of a feature.
func Cell(feature, outcome string) { fmt.Printf("cell\t%s\t%s\n", feature, outcome) }

// Print shows a record that was read.
func Print(partition int, offset int64, key, value []byte) {
	fmt.Printf("%d\t%d\t%s\t%s\n", partition, offset, key, value)
}

// Key returns the key of record n.
func Key(n int) []byte {
	if n%10 == 0 {
		return nil
	}
	return fmt.Appendf(nil, "key-%d", n%100)
}

// Value returns the value of record n.
func Value(n int) []byte {
	if n%50 == 1 {
		return nil
	}
	if n == 7 {
		return bytes.Repeat([]byte{7}, 900_000)
	}
	return bytes.Repeat([]byte{byte(n)}, 1+n%300)
}

// Header returns the value of the header of record n.
func Header(n int) []byte { return []byte(strconv.Itoa(n)) }

var began = time.Now().Add(-time.Hour).Truncate(time.Second)

// Time returns the timestamp of record n.
func Time(n int) time.Time { return began.Add(time.Duration(n) * time.Millisecond) }

// Verify compares a record with record n.
func Verify(n int, key, value, header []byte) {
	same := func(a, b []byte) bool { return bytes.Equal(a, b) && (a == nil) == (b == nil) }
	Check(same(key, Key(n)) && same(value, Value(n)) && same(header, Header(n)), "record %d is unchanged", n)
}

// Check ends the program unless a condition holds.
func Check(holds bool, format string, arguments ...any) {
	if !holds {
		log.Panicf("expected: "+format, arguments...)
	}
}

// Until waits for a condition.
func Until(what string, holds func() bool) {
	for deadline := time.Now().Add(2 * time.Minute); !holds(); time.Sleep(50 * time.Millisecond) {
		Check(time.Now().Before(deadline), "%s", what)
	}
}

// OK ends the program after an error.
func OK(err error) { Check(err == nil, "no error, got %v", err) }

// Must returns a result, or ends the program after an error.
func Must[T any](result T, err error) T {
	OK(err)
	return result
}
