package load

import (
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"

	"drystone/load/internal/ledger"
)

// Watcher has a ledger check the events below a prefix. The ledger's BeginWatch comes first.
type Watcher struct {
	Client *clientv3.Client
	Prefix string
	Ledger *ledger.Ledger
	// Deliver gets the events of each response after the ledger.
	Deliver func([]ledger.Event)
}

// Watch goes on after the ledger's last event until the watch ends, and returns the reason, if any.
func (w Watcher) Watch(ctx context.Context) error {
	ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(ctx))
	defer cancel()
	from := clientv3.WithRev(w.Ledger.LastWatched() + 1)
	for response := range w.Client.Watch(ctx, w.Prefix, clientv3.WithPrefix(), from) {
		if err := response.Err(); err != nil {
			return err
		}
		var events []ledger.Event
		for _, event := range response.Events {
			change := ledger.Change{
				Key:      string(event.Kv.Key),
				Revision: event.Kv.ModRevision,
				IsDelete: event.Type == clientv3.EventTypeDelete,
			}
			events = append(events, ledger.Event{Change: change, Checksum: ledger.Checksum(event.Kv.Value)})
		}
		w.Ledger.Watched(events)
		w.Deliver(events)
	}
	return nil
}
