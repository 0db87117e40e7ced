package peer

import (
	"context"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/alert"
	"github.com/rundigitalplatform/rookery/alert/notify"
	"github.com/rundigitalplatform/rookery/alert/plan"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/follow"
	"github.com/rundigitalplatform/rookery/peer/admin"
	"github.com/rundigitalplatform/rookery/peer/redact"
)

// troublePatience lets a ConfigMap and its Secret be written one after the other. A receiver has had its minute before.
const troublePatience = 10 * time.Second

// alerts gives the alerter its settings, and wakes it when what it looks at changes.
type alerts struct {
	*alert.Alerter
	peer *Peer
}

func (p *Peer) newAlerts() *alerts {
	redactor := sync.OnceValue(redact.New) // pods write a part of what problems say, and it leaves the site
	return &alerts{peer: p, Alerter: alert.New(alert.Config{
		Self: p.id.Name(), File: filepath.Join(p.cfg.DataDir, "alerts.json"), Own: p.cfg.Alerts, Log: p.log.With("component", "alerts"),
		Site: func() string { return oldestPeer(p.registry, p.id.Name()) },
		Problems: func() (all []plan.Problem, known bool) {
			seen, known := p.monitor.Problems()
			for _, s := range seen {
				all = append(all, plan.Problem{ID: s.ID, Severity: s.Severity, What: redactor().Text(s.What), Do: s.Do, Since: s.Since})
			}
			return all, known
		},
		Leader:          func() bool { leader := p.store.Leader(); return leader != "" && p.live.alive(leader) },
		QuorumElsewhere: p.quorumElsewhere,
		Peers: func() (names []string) {
			for _, m := range p.members.Snapshot() {
				if !m.Self && !m.Witness && m.State.Up() {
					names = append(names, m.Name)
				}
			}
			return names
		},
		Remote: func(name string) (alert.Remote, error) {
			base, transport, err := p.agentOf(context.Background(), name)
			if err != nil {
				return nil, err
			}
			return &admin.Client{Base: base.String(), HTTP: &http.Client{Transport: transport}}, nil
		},
	})}
}

// rejoinTime is how long the other peers may stay out of reach after a cable is back: ARP and TCP try once a second.
const rejoinTime = 5 * time.Second

// quorumElsewhere implements alert.Config.
func (p *Peer) quorumElsewhere(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, rejoinTime)
	defer cancel()
	var found atomic.Bool
	var asking sync.WaitGroup
	for _, m := range p.members.Snapshot() {
		base, transport, err := p.agentOf(ctx, m.Name)
		if m.Self || m.Witness || err != nil {
			continue
		}
		asking.Go(func() {
			client := &admin.Client{Base: base.String(), HTTP: &http.Client{Transport: transport}}
			led := func(ctx context.Context) (bool, error) {
				peers, err := client.Peers(ctx)
				return err == nil && slices.ContainsFunc(peers, func(p admin.PeerInfo) bool { return p.Role == admin.Leader && p.State == admin.Alive }), nil
			}
			if wait.PollUntilContextCancel(ctx, rejoinTime/10, true, led) == nil {
				found.Store(true)
				cancel()
			}
		})
	}
	asking.Wait()
	return found.Load()
}

// oldestPeer names a site that the user has not named.
func oldestPeer(registry *cluster.Registry, self string) string {
	records, err := registry.Peers()
	if err != nil || len(records) == 0 {
		return self // status tells of records that are not readable
	}
	return slices.MinFunc(records, func(a, b cluster.Peer) int { return a.Joined.Compare(b.Joined) }).Name
}

// troubles are what is wrong with alerts on this peer, from memory.
func (a *alerts) troubles() (all []admin.Problem) {
	for _, t := range a.Troubles() {
		all = append(all, admin.Problem{ID: t.ID, Severity: t.Severity, What: t.What, Do: t.Do, Patience: troublePatience})
	}
	return all
}

// feed runs beside the alerter until ctx ends.
func (a *alerts) feed(ctx context.Context) error {
	edited := make(chan struct{}, 1)
	objects, stop, err := a.watch(ctx, func(any) {
		select {
		case edited <- struct{}{}:
		default:
		}
	})
	if err != nil {
		return err
	}
	defer stop()
	peers := a.peer.live.subscribe()
	defer a.peer.live.unsubscribe(peers)
	var again <-chan time.Time // no event says that an object is found not to exist
	configure := func() {
		o := objects()
		if a.Configure(o); o.ConfigMapUnread || o.SecretUnread {
			again = time.After(alertObjectsTime)
		}
	}
	for configure(); ; {
		select {
		case <-ctx.Done():
			return nil
		case <-edited:
			configure()
		case <-again:
			configure()
		case <-peers:
			a.Changed()
		case <-a.peer.monitor.Changed():
			a.Changed()
		}
	}
}

// alertObjectsTime is how long they are waited for. Secrets may lack their keys, which must not hold up receivers that need none.
const alertObjectsTime = 10 * time.Second

// watch follows the ConfigMap and the Secret. Informers read this peer's own state, so they need no quorum. stop waits
// for their end, which is that of ctx.
func (a *alerts) watch(ctx context.Context, edited func(any)) (objects func() alert.Objects, stop func(), err error) {
	client, err := kubernetes.NewForConfig(a.peer.api.ClientConfig("system:rookery-alerts", "system:masters"))
	if err != nil {
		return nil, nil, err
	}
	factory := informers.NewSharedInformerFactoryWithOptions(client, 0, informers.WithNamespace(notify.Namespace),
		informers.WithTweakListOptions(func(o *metav1.ListOptions) {
			o.FieldSelector = fields.OneTermEqualSelector(metav1.ObjectNameField, notify.Name).String()
		}))
	configMaps, secrets := factory.Core().V1().ConfigMaps().Informer(), factory.Core().V1().Secrets().Informer()
	for _, informer := range []cache.SharedIndexInformer{configMaps, secrets} {
		if _, err := informer.AddEventHandler(follow.Each(edited)); err != nil {
			return nil, nil, err
		}
	}
	factory.Start(ctx.Done())
	wait, cancel := context.WithTimeout(ctx, alertObjectsTime)
	defer cancel()
	cache.WaitForCacheSync(wait.Done(), configMaps.HasSynced, secrets.HasSynced)
	return func() alert.Objects { return alertObjects(configMaps, secrets) }, factory.Shutdown, nil
}

// alertObjects tells an object without data from none.
func alertObjects(configMaps, secrets cache.SharedIndexInformer) (o alert.Objects) {
	o.ConfigMapUnread, o.SecretUnread = !configMaps.HasSynced(), !secrets.HasSynced()
	for _, obj := range configMaps.GetStore().List() {
		settings := obj.(*corev1.ConfigMap)
		o.ConfigMap = map[string]string{}
		maps.Copy(o.ConfigMap, settings.Data)
		for key, data := range settings.BinaryData { // where kubectl puts a file in UTF-16, which YAML may be
			o.ConfigMap[key] = string(data)
		}
	}
	for _, obj := range secrets.GetStore().List() {
		if o.Secret = obj.(*corev1.Secret).Data; o.Secret == nil {
			o.Secret = notify.Secret{}
		}
	}
	return o
}
