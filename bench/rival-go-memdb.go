// Runs the operations of collections.ts on go-memdb, and prints their figures as JSON (see rival-go-memdb.ts).
// Each write has a transaction of its own, as in a state machine that applies one command after the other.
package main

import (
	"encoding/json"
	"fmt"
	"math/rand"
	"os"
	"syscall"

	memdb "github.com/hashicorp/go-memdb"
)

const documents, accounts, hot = 100000, 1000, 1000

type Call struct {
	ID, State, Account, From string
	At                       uint64
}

func idOf(i int) string { return fmt.Sprintf("%05d", i*7919%documents) }

func callAt(i int) *Call {
	state := "up"
	if i%3 == 0 {
		state = "queued"
	}
	return &Call{idOf(i), state, fmt.Sprint("account ", i%accounts), fmt.Sprint("+3612", i), uint64(i)}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func cpuMicros() float64 {
	var usage syscall.Rusage
	must(0, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1000
}

// Microseconds of CPU time per input. Making the inputs does not count.
func micros[T any](count int, input func(int) T, use func(T)) float64 {
	inputs := make([]T, count)
	for i := range inputs {
		inputs[i] = input(i)
	}
	before := cpuMicros()
	for _, each := range inputs {
		use(each)
	}
	return (cpuMicros() - before) / float64(count)
}

func main() {
	text := func(field string) memdb.Indexer { return &memdb.StringFieldIndex{Field: field} }
	byAccount := &memdb.CompoundIndex{Indexes: []memdb.Indexer{text("Account"), &memdb.UintFieldIndex{Field: "At"}}}
	indexes := map[string]*memdb.IndexSchema{
		"id":      {Name: "id", Unique: true, Indexer: text("ID")},
		"state":   {Name: "state", Indexer: text("State")},
		"account": {Name: "account", Indexer: byAccount},
	}
	db := must(memdb.NewMemDB(&memdb.DBSchema{Tables: map[string]*memdb.TableSchema{"calls": {Name: "calls", Indexes: indexes}}}))
	set := func(call *Call) {
		txn := db.Txn(true)
		must(0, txn.Insert("calls", call))
		txn.Commit()
	}
	get := func(id string) { _ = must(db.Txn(false).First("calls", "id", id)).(*Call) }
	// The last field of a search by prefix is compared as a prefix. The zero byte ends the account.
	find := func(account string) {
		found := must(db.Txn(false).Get("calls", "account_prefix", account+"\x00"))
		for i := 0; i < 10; i++ {
			_ = found.Next().(*Call)
		}
	}
	figures := map[string]float64{}
	figures["fresh"] = 1e6 / micros(documents, callAt, set)
	figures["set"] = 1e6 / micros(50000, func(i int) *Call { return callAt(rand.Intn(documents) + (i+1)*documents) }, set)
	figures["get"] = 1e6 / micros(200000, func(int) string { return idOf(rand.Intn(hot)) }, get)
	figures["getAny"] = 1e6 / micros(100000, func(int) string { return idOf(rand.Intn(documents)) }, get)
	figures["find"] = micros(20000, func(int) string { return callAt(rand.Intn(accounts)).Account }, find)
	must(0, json.NewEncoder(os.Stdout).Encode(figures))
}
