package load

import (
	"context"
	"fmt"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"drystone/load/internal/ledger"
)

// writer writes one key that nobody else writes, by puts and by guarded updates in turns, as
// kube-apiserver's are.
type writer struct {
	*run
	key    string
	client *clientv3.Client
	// revision is that of the key, or -1 after a write whose outcome is unknown.
	revision int64
}

func (w *writer) repeat(ctx context.Context) {
	filling := strings.Repeat("x", w.ValueBytes)
	for n := 1; sleep(ctx, w.Pause); n++ {
		request := "put"
		if n%2 == 0 && w.revision >= 0 {
			request = "txn"
		}
		value := fmt.Sprintf("%d %s", n, filling)
		write := w.ledger.Sending(w.key, value)
		begun := time.Now()
		revision, err := w.send(write, value, request == "txn")
		if err != nil {
			w.revision = -1
			w.log.failed(request, err)
			sleep(ctx, retryPause)
			continue
		}
		w.log.answered(&w.log.result.Writes, begun)
		w.revision = revision
		w.ledger.Acknowledged(write, revision)
		if w.Watch {
			w.ledger.AwaitEvent(ledger.Change{Key: w.key, Revision: revision})
		}
	}
}

// send returns the revision of the write. A guarded update whose guard fails is followed by a put.
func (w *writer) send(write ledger.Write, value string, isGuarded bool) (int64, error) {
	ctx, done := w.request()
	defer done()
	if isGuarded {
		unchanged := clientv3.Compare(clientv3.ModRevision(w.key), "=", w.revision)
		answer, err := w.client.Txn(ctx).If(unchanged).Then(clientv3.OpPut(w.key, value)).Commit()
		if err != nil {
			return 0, err
		}
		if answer.Succeeded {
			return answer.Header.Revision, nil
		}
		w.ledger.GuardFailed(write)
	}
	answer, err := w.client.Put(ctx, w.key, value)
	if err != nil {
		return 0, err
	}
	return answer.Header.Revision, nil
}
