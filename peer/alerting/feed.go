package alerting

import (
	"context"
	"maps"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/admin/alert"
	"github.com/rundigitalplatform/rookery/admin/alert/notify"
	"github.com/rundigitalplatform/rookery/internal/follow"
)

// fedAlerter receives the feed. [alert.Alerter] implements it.
type fedAlerter interface {
	Configure(alert.Objects)
	Changed()
}

// Feed gives an alerter its settings, a ConfigMap and a Secret, and wakes it when what it looks at changes.
// Alerter and Client are required.
type Feed struct {
	Alerter fedAlerter
	Client  kubernetes.Interface
	// Peers and Problems get a value when those change.
	Peers, Problems <-chan struct{}
}

// Run runs beside the alerter until ctx ends.
func (f Feed) Run(ctx context.Context) error {
	edited := make(chan struct{}, 1)
	objects, stop, err := f.watch(ctx, func(any) {
		select {
		case edited <- struct{}{}:
		default:
		}
	})
	if err != nil {
		return err
	}
	defer stop()
	var again <-chan time.Time // no event says that an object is found not to exist
	configure := func() {
		o := objects()
		if f.Alerter.Configure(o); o.ConfigMapUnread || o.SecretUnread {
			again = time.After(objectsTime)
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
		case <-f.Peers:
			f.Alerter.Changed()
		case <-f.Problems:
			f.Alerter.Changed()
		}
	}
}

// objectsTime is how long the ConfigMap and the Secret are waited for. Secrets may lack their keys, which must not
// hold up receivers that need none.
const objectsTime = 10 * time.Second

// watch follows the ConfigMap and the Secret. Informers read this peer's own state, so they need no quorum. stop waits
// for their end, which is that of ctx.
func (f Feed) watch(ctx context.Context, edited func(any)) (objects func() alert.Objects, stop func(), err error) {
	factory := informers.NewSharedInformerFactoryWithOptions(f.Client, 0, informers.WithNamespace(notify.Namespace),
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
	syncing, cancel := context.WithTimeout(ctx, objectsTime)
	defer cancel()
	cache.WaitForCacheSync(syncing.Done(), configMaps.HasSynced, secrets.HasSynced)
	return func() alert.Objects { return objectsOf(configMaps, secrets) }, factory.Shutdown, nil
}

// objectsOf tells an object without data from none.
func objectsOf(configMaps, secrets cache.SharedIndexInformer) (o alert.Objects) {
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
