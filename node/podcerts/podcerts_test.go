package podcerts

import (
	"context"
	"encoding/pem"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/client-go/tools/record"
)

// A certificate is issued, is not renewed in time, expires, and its renewal is denied.
func TestLifeOfACertificate(t *testing.T) {
	utilruntime.ErrorHandlers = nil // one of them sleeps until the real time, which is decades away in a bubble
	synctest.Test(t, func(t *testing.T) {
		ctx, events, answers := t.Context(), record.NewFakeRecorder(10), make(chan types.UID, 10)
		client := fake.NewClientset(&v1.Node{ObjectMeta: metav1.ObjectMeta{Name: "h1"}},
			&v1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "web"}})
		made := 0
		client.PrependReactor("create", "podcertificaterequests", func(a clienttesting.Action) (bool, runtime.Object, error) {
			r := a.(clienttesting.CreateAction).GetObject().(*certificatesv1.PodCertificateRequest)
			made++
			r.Name, r.CreationTimestamp = strings.Repeat("r", made), metav1.Now()
			return false, nil, nil
		})
		nodes := informers.NewSharedInformerFactory(client, 0).Core().V1().Nodes()
		go nodes.Informer().RunWithContext(ctx)
		started := false
		m := New(Config{
			Node: "h1", Client: client, Nodes: nodes, Events: events, Answered: func(uid types.UID) { answers <- uid },
			Go: func(f func(context.Context)) { started = true; go f(ctx) },
		})
		pod := &v1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "web", UID: "u1"}, Spec: v1.PodSpec{
			ServiceAccountName: "web", Volumes: []v1.Volume{{Name: "v", VolumeSource: v1.VolumeSource{Projected: &v1.ProjectedVolumeSource{
				Sources: []v1.VolumeProjection{{PodCertificate: &v1.PodCertificateProjection{SignerName: "example.org/s", KeyType: "ED25519"}}},
			}}}},
		}}
		is := func(issued bool, fault string) {
			t.Helper()
			wait, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			key, _, err := m.Certificate(wait, pod, "v", 0)
			found := ""
			m.Faults(func(_, what, _ string) { found += what })
			if (err == nil && len(key) > 0) != issued || !strings.Contains(found, fault) || fault == "" && found != "" {
				t.Fatalf("%v, and the fault %q; want %q", err, found, fault)
			}
		}
		answer := func(name, condition string) {
			t.Helper()
			requests := client.CertificatesV1().PodCertificateRequests("shop")
			r, err := requests.Get(ctx, name, metav1.GetOptions{})
			if err != nil {
				t.Fatal(err)
			}
			r.Status = certificatesv1.PodCertificateRequestStatus{
				Conditions:       []metav1.Condition{{Type: condition, Reason: "Policy", Message: "100% no"}},
				CertificateChain: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte("c")})),
				BeginRefreshAt:   new(metav1.NewTime(time.Now().Add(time.Hour))), NotAfter: new(metav1.NewTime(time.Now().Add(2 * time.Hour))),
			}
			if _, err := requests.UpdateStatus(ctx, r, metav1.UpdateOptions{}); err != nil || <-answers != pod.UID {
				t.Fatal(err)
			}
			synctest.Wait()
		}

		m.Forget(pod.UID)
		if m.Faults(nil); started {
			t.Fatal("it has started without a pod")
		}
		is(false, "example.org/s has not issued 1")
		answer("r", "Issued")
		is(true, "")
		time.Sleep(80 * time.Minute)
		is(true, "has not renewed 1")
		time.Sleep(time.Hour)
		is(true, "has let expire 1")
		answer("rr", "Denied")
		is(false, "has denied 1")
		var last string
		for len(events.Events) > 0 {
			last = <-events.Events
		}
		if want := `Warning Denied PodCertificateRequest shop/rr was denied, reason="Policy", message="100% no"`; last != want {
			t.Errorf("the last event is %s", last)
		}
		m.Forget(pod.UID)
		m.Faults(func(_, what, _ string) { t.Errorf("without the pod: %s", what) })
	})
}
