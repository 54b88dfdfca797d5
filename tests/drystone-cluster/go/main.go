// Load is a load on a cluster with etcd's own Go client: it counts and prints every error that the
// client returned to its caller, and checks that no acknowledged write is lost.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"drystone/load/internal/load"
)

const about = `load: writers, readers, a watcher and a lease on a cluster, with etcd's own Go client.

Each error that the client returns is printed with its time and text, and counted. At the end every
acknowledged write must be there, and the watcher must have seen it. SIGTERM and Ctrl-C end the load
early; it still checks and reports.

Exit status: 0 without errors, 1 if the client returned errors, 2 for wrong options,
3 if the cluster lost a write or an event, or gave an old answer.

Example, for a rolling restart:
  load --endpoints 127.0.0.1:2379,127.0.0.1:12379,127.0.0.1:22379 --writers 40 --duration 60s

Options:
`

// Options is what the command line says.
type Options struct {
	load.Workers
	endpoints []string
	clients   int
	timeout   time.Duration
	prefix    string
	json      bool
}

func parse(args []string) (Options, error) {
	var o Options
	flags := flag.NewFlagSet("load", flag.ContinueOnError)
	flags.SetOutput(os.Stderr)
	flags.Usage = func() {
		fmt.Fprint(flags.Output(), about)
		flags.PrintDefaults()
	}
	endpoints := flags.String("endpoints", "127.0.0.1:2379", "client addresses of the members, with commas")
	flags.IntVar(&o.Writers, "writers", 40, "writers; each has a key of its own")
	flags.IntVar(&o.Readers, "readers", 4, "readers; each read is linearizable")
	flags.IntVar(&o.clients, "clients", 8, "clients that writers and readers share; each connects to all endpoints")
	flags.BoolVar(&o.Watch, "watch", true, "watch all keys that are written")
	flags.Int64Var(&o.LeaseTTL, "lease-ttl", 10, "seconds of a lease that is kept alive; 0 for none")
	flags.DurationVar(&o.Duration, "duration", 30*time.Second, "how long to write and read")
	flags.DurationVar(&o.Pause, "pause", 10*time.Millisecond, "pause of a writer or reader between two requests")
	flags.DurationVar(&o.timeout, "timeout", 30*time.Second, "time after which a request is given up")
	flags.IntVar(&o.ValueBytes, "value-bytes", 256, "bytes of each value")
	flags.StringVar(&o.prefix, "prefix", "load/", "prefix of the keys; keys below it are deleted first")
	flags.BoolVar(&o.json, "json", false, "print the result as one line of JSON")
	if err := flags.Parse(args); err != nil {
		return o, err
	}
	o.endpoints = strings.Split(*endpoints, ",")
	switch {
	case flags.NArg() > 0:
		return o, fmt.Errorf("unexpected argument %q: options begin with --", flags.Arg(0))
	case *endpoints == "":
		return o, errors.New("--endpoints is empty")
	case o.Writers < 1 || o.Readers < 0 || o.clients < 1:
		return o, errors.New("--writers and --clients must be at least 1, --readers at least 0")
	case o.ValueBytes < 0 || o.ValueBytes > 1<<20:
		return o, errors.New("--value-bytes must be between 0 and 1048576")
	case o.prefix == "":
		return o, errors.New("--prefix is empty: all keys of the cluster would be deleted")
	case o.Duration <= 0 || o.timeout <= 0 || o.Pause < 0 || o.LeaseTTL < 0:
		return o, errors.New("--duration and --timeout must be above 0, --pause and --lease-ttl not below 0")
	}
	return o, nil
}

// run connects its clients with the settings of kube-apiserver.
func run(ctx context.Context, o Options) (load.Result, error) {
	options := load.Options{Prefix: o.prefix, Timeout: o.timeout, Output: os.Stderr}
	for range o.clients {
		client, err := clientv3.New(clientv3.Config{
			Endpoints:            o.endpoints,
			DialTimeout:          20 * time.Second,
			DialKeepAliveTime:    30 * time.Second,
			DialKeepAliveTimeout: 10 * time.Second,
			// Errors are counted where the client returns them.
			Logger: zap.NewNop(),
		})
		if err != nil {
			return load.Result{}, err
		}
		defer client.Close()
		options.Targets = append(options.Targets, load.Target{Name: "the cluster", Client: client})
	}
	result, err := load.Run(ctx, options, o.Workers)
	if err != nil {
		err = fmt.Errorf("cannot delete the old keys below %q on %s: %w", o.prefix, strings.Join(o.endpoints, ","), err)
	}
	return result, err
}

func main() {
	options, err := parse(os.Args[1:])
	if errors.Is(err, flag.ErrHelp) {
		return
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "load: %v\n", err)
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	result, err := run(ctx, options)
	if err != nil {
		fmt.Fprintf(os.Stderr, "load: %v\n", err)
		os.Exit(1)
	}
	if options.json {
		// A struct of numbers and texts always encodes.
		line, _ := json.Marshal(result)
		fmt.Println(string(line))
	} else {
		fmt.Print(result)
	}
	switch {
	case len(result.Wrong) > 0:
		os.Exit(3)
	case len(result.Errors) > 0:
		os.Exit(1)
	}
}
