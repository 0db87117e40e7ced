package acme

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/network/ingress/acme/dns01"
)

const (
	// Challenges is the ConfigMap in kube-system with the responses of http-01, by token.
	Challenges = "rookery-acme-challenges"
	// Records is the ConfigMap in kube-system with the TXT records that may exist, by value.
	Records = "rookery-acme-records"

	// sweepTimeout bounds how long a provider that hangs holds up new orders.
	sweepTimeout = 2 * time.Minute
)

// journal publishes challenges. A record is noted in the cluster before it is added, and forgotten after it is
// removed, so the next leader finds whatever this one leaves. It may be used concurrently.
type journal struct {
	client kubernetes.Interface
	dns    *dns01.Solver
	clean  atomic.Bool // nothing is noted but what running orders will remove
}

func (j *journal) addToken(ctx context.Context, token, response string) error {
	return j.set(ctx, Challenges, token, &response)
}

func (j *journal) addRecord(ctx context.Context, r dns01.Record) error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	if err := j.set(ctx, Records, r.Value, new(string(text))); err != nil {
		return err
	}
	return j.dns.Add(ctx, r)
}

// remove removes as many as it can.
func (j *journal) remove(ctx context.Context, tokens []string, records []dns01.Record) error {
	var errs []error
	for _, token := range tokens {
		errs = append(errs, j.set(ctx, Challenges, token, nil))
	}
	for _, r := range records {
		err := fmt.Errorf("the TXT record %s is left, and this peer has no ingress-acme-dns to remove it", r.Name)
		if j.dns != nil {
			err = j.dns.Remove(ctx, r)
		}
		if err == nil {
			err = j.set(ctx, Records, r.Value, nil)
		}
		errs = append(errs, err)
	}
	err := errors.Join(errs...)
	if err != nil {
		j.clean.Store(false)
	}
	return err
}

// removeAll removes all that is noted. No order may run meanwhile.
func (j *journal) removeAll(ctx context.Context) error {
	tokens, err1 := j.get(ctx, Challenges)
	noted, err2 := j.get(ctx, Records)
	errs := []error{err1, err2}
	var records []dns01.Record
	for _, key := range slices.Sorted(maps.Keys(noted)) {
		var r dns01.Record
		if err := json.Unmarshal([]byte(noted[key]), &r); err != nil || r.Value != key {
			errs = append(errs, fmt.Errorf("the entry %s of the ConfigMap %s is not a record", key, Records))
			continue
		}
		records = append(records, r)
	}
	return errors.Join(append(errs, j.remove(ctx, slices.Collect(maps.Keys(tokens)), records))...)
}

func (j *journal) get(ctx context.Context, name string) (map[string]string, error) {
	m, err := j.client.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the ConfigMap %s: %w", name, err)
	}
	return m.Data, nil
}

// set writes one entry of a ConfigMap, or with nil removes it.
func (j *journal) set(ctx context.Context, name, key string, value *string) error {
	configs := j.client.CoreV1().ConfigMaps(metav1.NamespaceSystem)
	patch, err := json.Marshal(map[string]any{"data": map[string]*string{key: value}})
	if err != nil {
		return err
	}
	_, err = configs.Patch(ctx, name, types.MergePatchType, patch, metav1.PatchOptions{})
	if apierrors.IsNotFound(err) {
		if value == nil {
			return nil
		}
		_, err = configs.Create(ctx, &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: name}}, metav1.CreateOptions{})
		if err == nil || apierrors.IsAlreadyExists(err) {
			_, err = configs.Patch(ctx, name, types.MergePatchType, patch, metav1.PatchOptions{})
		}
	}
	if err != nil {
		return fmt.Errorf("write the ConfigMap %s: %w", name, err)
	}
	return nil
}

// sweeper removes what earlier leaders and failed orders have left, with growing pauses while that fails.
type sweeper struct {
	err      error
	failures int
	again    time.Time
}

func (s *sweeper) sweep(ctx context.Context, j *journal) {
	if j.clean.Load() || time.Now().Before(s.again) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, sweepTimeout)
	defer cancel()
	if err := j.removeAll(ctx); err != nil {
		pause := backoff.Delay(s.failures, troublePause, time.Hour)
		*s = sweeper{errors.New(explain(err)), s.failures + 1, time.Now().Add(pause)}
		return
	}
	*s = sweeper{}
	j.clean.Store(true)
}
