// Package podcerts gets the keys and certificates of podCertificate volumes, with the kubelet's own manager. That starts
// with the first pod that has such a volume. Package node/mounts writes the files.
package podcerts

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/informers"
	coreinformers "k8s.io/client-go/informers/core/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/record"
	"k8s.io/kubernetes/pkg/kubelet/podcertificate"
	"k8s.io/utils/clock"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/follow"
)

// Config is what a [Manager] needs.
type Config struct {
	Node   string
	Client kubernetes.Interface
	Nodes  coreinformers.NodeInformer
	Events record.EventRecorder
	// Answered is told of a pod whose request a signer has answered. It must not block.
	Answered func(types.UID)
	// Go runs f with a context that ends with the daemon, which waits for f.
	Go func(f func(context.Context))
}

// Manager has the certificates of this peer's pods, in memory. Its methods may be called concurrently.
type Manager struct {
	cfg Config

	mu     sync.Mutex
	pods   map[types.UID]*v1.Pod
	issuer *podcertificate.IssuingManager // nil until a pod has asked
}

// New returns a manager that does nothing until it is asked for a certificate.
func New(cfg Config) *Manager { return &Manager{cfg: cfg, pods: map[types.UID]*v1.Pod{}} }

// Certificate returns the key and the chain, as PEM, of a source of a projected volume. It requests them at the first
// call, and renews them until [Manager.Forget]. Without any, it waits until ctx ends, and then says why there are none.
func (m *Manager) Certificate(ctx context.Context, pod *v1.Pod, volume string, source int) (key, chain []byte, err error) {
	issuer, err := m.track(pod)
	if err != nil {
		return nil, nil, err
	}
	issuer.TrackPod(ctx, pod)
	for { // the issuer tells nobody when it has one
		key, chain, err = issuer.GetPodCertificateCredentialBundle(ctx, pod.Namespace, pod.Name, string(pod.UID), volume, source)
		if err == nil || !backoff.Sleep(ctx, 20*time.Millisecond) {
			return key, chain, err
		}
	}
}

func (m *Manager) track(pod *v1.Pod) (_ *podcertificate.IssuingManager, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.pods[pod.UID] = pod; m.issuer == nil {
		m.issuer, err = m.start()
	}
	return m.issuer, err
}

func (m *Manager) start() (*podcertificate.IssuingManager, error) {
	// A peer may watch only its own requests.
	own := informers.WithTweakListOptions(func(o *metav1.ListOptions) { o.FieldSelector = "spec.nodeName=" + m.cfg.Node })
	requests := informers.NewSharedInformerFactoryWithOptions(m.cfg.Client, 0, own).Certificates().V1().PodCertificateRequests()
	_, err := requests.Informer().AddEventHandler(follow.Each(func(obj any) {
		if r, is := obj.(*certificatesv1.PodCertificateRequest); is && len(r.Status.Conditions) > 0 {
			m.cfg.Answered(r.Spec.PodUID)
		}
	}))
	if err != nil {
		return nil, fmt.Errorf("watch PodCertificateRequests: %w", err)
	}
	issuer := podcertificate.NewIssuingManager(m.cfg.Client, tracked{m}, recorder{m.cfg.Events}, requests, m.cfg.Nodes,
		types.NodeName(m.cfg.Node), clock.RealClock{})
	m.cfg.Go(requests.Informer().RunWithContext)
	m.cfg.Go(issuer.Run)
	return issuer, nil
}

// Forget drops the keys of a pod that has ended. Idempotent.
func (m *Manager) Forget(uid types.UID) {
	m.mu.Lock()
	pod, issuer := m.pods[uid], m.issuer
	delete(m.pods, uid)
	m.mu.Unlock()
	if pod != nil && issuer != nil {
		issuer.ForgetPod(context.Background(), pod)
	}
}

// Faults calls report for each signer and each way in which it has left pods without a current certificate. id stays
// the same while that lasts.
func (m *Manager) Faults(report func(id, what, do string)) {
	m.mu.Lock()
	issuer := m.issuer
	m.mu.Unlock()
	if issuer == nil {
		return
	}
	const list = "`rookery get podcertificaterequests -A` names the pods"
	const start, again = "start that signer, or read its log; " + list, "correct the cause in the pods' events, and delete them; " + list
	faults := map[string][2]string{
		"not_yet_issued": {"has not issued", start}, "overdue_for_refresh": {"has not renewed", start},
		"expired": {"has let expire", start}, "denied": {"has denied", again}, "failed": {"has failed to issue", again},
	}
	for of, n := range issuer.MetricReport().PodCertificateStates {
		if f, is := faults[of.State]; is {
			what := fmt.Sprintf("the signer %s %s %d of the pods' certificates", of.SignerName, f[0], n)
			report("pod-certificates/"+of.SignerName+"/"+of.State, what, f[1])
		}
	}
}

// tracked is a [podcertificate.PodManager].
type tracked struct{ *Manager }

func (t tracked) GetPodByUID(uid types.UID) (*v1.Pod, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	pod, is := t.pods[uid]
	return pod, is
}

func (t tracked) GetPods() []*v1.Pod {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Values(t.pods))
}

// recorder corrects the issuer's events of a refusal, whose format is the signer's reason and whose argument the message.
type recorder struct{ record.EventRecorder }

func (r recorder) Eventf(object runtime.Object, kind, reason, format string, args ...any) {
	if reason == certificatesv1.PodCertificateRequestConditionTypeDenied || reason == certificatesv1.PodCertificateRequestConditionTypeFailed {
		format = "%s"
	}
	r.EventRecorder.Eventf(object, kind, reason, format, args...)
}
