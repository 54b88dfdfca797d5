//go:build linux

// Memory runs heavy but well-behaved loads of etcd's Go client against members in real cgroups.
// Each scenario gets new members, with authentication and normally with TLS, and an ordinary client.
// It fails if a client gets an error, if a member dies, or if memory is still charged to clients
// after they have left. After a failure, the logs and data directories are kept.
//
// The arguments name the scenarios, and the default is all of them. It needs root and HAProxy.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"drystone/load/internal/process"
)

var (
	drystone  = flag.String("drystone", "drystone", "Drystone's binary")
	haproxy   = flag.String("haproxy", "haproxy", "HAProxy's binary")
	limitMiB  = flag.Int("mib", 256, "the memory limit of each member, in MiB; 0 for none")
	percent   = flag.Int("percent", 100, "the size of the loads, as a percentage of their full size")
	churnTime = flag.Duration("churn", 20*time.Second, "how long the churn scenario lasts")
)

type scenario struct {
	name    string
	summary string
	run     func(*trial)
	// isCluster asks for three members instead of one.
	isCluster bool
	// isPlain turns TLS off.
	isPlain bool
	// proxy starts a proxy between the clients and the first member, and returns its URL.
	proxy   func(*trial) string
	tenants int
	// allowsRetries accepts errors that the client hides by retrying a request or resuming a stream.
	allowsRetries bool
}

var scenarios = []scenario{
	{name: "api-servers", summary: "3 API servers list and watch 60 resources, some with large objects", run: fewAPIServers},
	{name: "many-api-servers", summary: "300 API servers list and watch 5 resources", run: manyAPIServers},
	{name: "clients", summary: "3,300 clients of one user and address have 20 watchers each", run: watchingClients},
	{name: "locks", summary: "2,000 clients wait for one lock in the lock service, without TLS", run: serviceLocks(2000), isPlain: true},
	{name: "locks-tls", summary: "1,900 such clients, with TLS", run: serviceLocks(1900)},
	{name: "mutexes", summary: "2,000 clients wait for one concurrency.Mutex", run: clientMutexes},
	{name: "lost-watchers", summary: "600 watchers lose their network, and their key gets 1 MB", run: lostWatchers, allowsRetries: true},
	{name: "lost-watchers-haproxy", summary: "the same through HAProxy", run: lostWatchers, proxy: startHAProxy, allowsRetries: true},
	{name: "puts", summary: "400 puts of 1 MB at once, on one connection", run: sharedPuts(400)},
	{name: "puts-haproxy", summary: "the same through HAProxy", run: sharedPuts(400), proxy: startHAProxy, allowsRetries: true},
	{name: "puts-grpc-proxy", summary: "200 such puts through the gRPC proxy", run: sharedPuts(200), proxy: startGRPCProxy, allowsRetries: true},
	{name: "puts-gzip", summary: "150 such puts with gzip", run: gzipPuts, allowsRetries: true},
	{name: "puts-connections", summary: "400 such puts, each on its own connection", run: separatePuts, allowsRetries: true},
	{name: "slow-uploads", summary: "150 such puts, each on its own link of 100 kB/s", run: slowUploads, allowsRetries: true},
	{name: "transactions", summary: "100 transactions at once, which each write and return 1 MB", run: largeTransactions},
	{name: "growth", summary: "CPU time for ten times the watchers, leases, users, operations and key length", run: measureGrowth},
	{name: "tenants", summary: "writes beside 3,000 tenants", run: smallWrites, tenants: 3000},
	{name: "login-elsewhere", summary: "a client logs in at one member, and calls another that is behind", run: loginElsewhere, isCluster: true},
	{name: "freeze", summary: "watches outlast a member's 15 s freeze and a defragmentation", run: freeze, isCluster: true},
	{name: "churn", summary: "connections, users, logins, watchers, leases and locks come and go", run: churn, isCluster: true, allowsRetries: true},
}

func main() {
	flag.DurationVar(&process.Timeout, "timeout", 3*time.Minute, "limit for each scenario, in addition to -churn")
	flag.Usage = usage
	flag.Parse()
	if *limitMiB < 0 || *percent < 1 {
		log.Fatal("use at least -mib=0 and -percent=1")
	}
	chosen := choose(flag.Args())

	// The members must learn their limit from the cgroup, and not from a variable.
	process.Env = []string{}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	var results []result
	for number, s := range chosen {
		if ctx.Err() != nil {
			break
		}
		log.Printf("%d of %d: %s", number+1, len(chosen), s.name)
		results = append(results, runTrial(ctx, s))
	}

	fmt.Println(tableHeader)
	for _, r := range results {
		fmt.Println(r)
	}
	if ctx.Err() != nil || slices.ContainsFunc(results, func(r result) bool { return r.err != nil }) {
		log.Fatal("failed")
	}
}

func usage() {
	fmt.Fprintln(os.Stderr, "usage: memory [flags] [SCENARIO]...")
	flag.PrintDefaults()
	fmt.Fprintln(os.Stderr, "scenarios:")
	for _, s := range scenarios {
		fmt.Fprintf(os.Stderr, "  %-22s %s\n", s.name, s.summary)
	}
}

func choose(names []string) (chosen []scenario) {
	if len(names) == 0 {
		return scenarios
	}
	for _, name := range names {
		index := slices.IndexFunc(scenarios, func(s scenario) bool { return s.name == name })
		if index < 0 {
			log.Fatalf("there is no scenario %q; -help lists them, and flags go before them", name)
		}
		chosen = append(chosen, scenarios[index])
	}
	return chosen
}

// scaled applies -percent to the full size of a load.
func scaled(count int) int { return max(1, count**percent/100) }
