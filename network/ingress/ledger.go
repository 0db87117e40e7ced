package ingress

import (
	"context"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	coreinformers "k8s.io/client-go/informers/core/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/api/sharing"
	"github.com/rundigitalplatform/rookery/internal/follow"
	"github.com/rundigitalplatform/rookery/network/ingress/hosts"
)

// The ledger of hosts is one key of a ConfigMap in kube-system. Another has what is remembered of the site.
const ledgerName, ledgerKey, siteKey = "rookery-hosts", "hosts", "site"

// hostLedger follows the ledger of hosts and the Namespaces that say who shares. The zero value follows nothing yet.
// It is for one goroutine.
type hostLedger struct {
	informer cache.SharedIndexInformer
	shares   sharing.Rule
	current  siteReader
}

// follow keeps the ledger until ctx ends, and calls changed when it, a Namespace or the site changes. It may be called again,
// and has to be after an error: until it returns nil, a ledger that is not read yet looks like none.
func (l *hostLedger) follow(ctx context.Context, cfg Config, changed func()) error {
	if l.informer == nil {
		namespaces, each := cfg.Informers.Core().V1().Namespaces(), follow.Each(func(any) { changed() })
		handlers := follow.Handlers{namespaces.Informer(): each}
		l.current = siteReader{informers: cfg.Informers, names: cfg.SiteNames, logger: cfg.Logger}
		l.current.watch(handlers, changed)
		cfg.StartInformers()
		unwatch, err := follow.Watch(ctx, cfg.Logger, handlers)
		context.AfterFunc(ctx, unwatch)
		if err != nil {
			return err
		}
		l.shares = sharing.By(namespaces.Lister())
		l.informer = coreinformers.NewFilteredConfigMapInformer(cfg.Client, metav1.NamespaceSystem, 0, nil, func(o *metav1.ListOptions) {
			o.FieldSelector = fields.OneTermEqualSelector(metav1.ObjectNameField, ledgerName).String()
		})
		_, _ = l.informer.AddEventHandler(each) // a new informer has no error, and the handler dies with it
		go l.informer.RunWithContext(ctx)
	}
	for until := time.Now().Add(5 * time.Second); !l.informer.HasSynced(); time.Sleep(5 * time.Millisecond) {
		if ctx.Err() != nil || time.Now().After(until) {
			return errors.New("the record of which namespace owns which host cannot be read yet")
		}
	}
	return nil
}

// read returns the ledger and its ConfigMap, which is nil if the cluster has none yet.
func (l *hostLedger) read() (hosts.Ledger, *corev1.ConfigMap, error) {
	obj, _, _ := l.informer.GetStore().GetByKey(metav1.NamespaceSystem + "/" + ledgerName) // which never fails
	stored, _ := obj.(*corev1.ConfigMap)
	if stored == nil {
		return nil, nil, nil
	}
	ledger, err := hosts.Parse(stored.Data[ledgerKey])
	if err != nil {
		err = fmt.Errorf("ConfigMap %s/%s: %w", stored.Namespace, stored.Name, err)
	}
	return ledger, stored, err
}

// site is the site as it is now, with what the ledger's ConfigMap, which may be nil, remembers of it.
func (l *hostLedger) site(stored *corev1.ConfigMap) hosts.Site {
	if stored == nil {
		return l.current.read()
	}
	return l.current.read().With(stored.Data[siteKey])
}

// recorded are the holders by the ledger as it is stored. Whoever hands out a certificate asks their Certify.
func (l *hostLedger) recorded() *hosts.Holders {
	ledger, stored, _ := l.read() // the leader drops lines that cannot be read, and logs it
	if stored == nil {
		return l.site(nil).Unrecorded(l.shares)
	}
	return l.site(stored).Decide(ledger, l.shares)
}
