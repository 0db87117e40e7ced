package alerting

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kruntime "k8s.io/apimachinery/pkg/runtime"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/client-go/kubernetes/fake"
	k8stesting "k8s.io/client-go/testing"

	"github.com/rundigitalplatform/rookery/admin/alert"
	"github.com/rundigitalplatform/rookery/admin/alert/notify"
)

// fakeAlerter remembers what it was told.
type fakeAlerter struct {
	objects atomic.Pointer[alert.Objects]
	woken   atomic.Int32
}

func (a *fakeAlerter) Configure(o alert.Objects) { a.objects.Store(&o) }
func (a *fakeAlerter) Changed()                  { a.woken.Add(1) }

// Secrets may lack their keys, which must not hold up receivers that need none.
func TestSettingsArriveWithoutTheSecret(t *testing.T) {
	// The default handlers pause by the real clock, which a bubble never reaches.
	handlers := utilruntime.ErrorHandlers
	utilruntime.ErrorHandlers = nil
	defer func() { utilruntime.ErrorHandlers = handlers }()
	synctest.Test(t, func(t *testing.T) {
		client := fake.NewClientset(&corev1.ConfigMap{
			ObjectMeta: metav1.ObjectMeta{Namespace: notify.Namespace, Name: notify.Name},
			Data:       map[string]string{"a": "text"}, BinaryData: map[string][]byte{"b": []byte("bytes")},
		})
		unlocked := make(chan struct{})
		client.PrependReactor("list", "secrets", func(k8stesting.Action) (bool, kruntime.Object, error) {
			select {
			case <-unlocked:
				return false, nil, nil
			default:
				return true, nil, errors.New("the key is missing")
			}
		})
		a, problems := &fakeAlerter{}, make(chan struct{})
		go Feed{Alerter: a, Client: client, Problems: problems}.Run(t.Context())
		problems <- struct{}{}
		synctest.Wait()
		if o := a.objects.Load(); fmt.Sprint(o.ConfigMap) != "map[a:text b:bytes]" || !o.SecretUnread || a.woken.Load() != 1 {
			t.Errorf("%+v, woken %d times", o, a.woken.Load())
		}
		close(unlocked)
		time.Sleep(2 * time.Minute)
		synctest.Wait()
		if o := a.objects.Load(); o.SecretUnread || o.Secret != nil {
			t.Errorf("once it is known that there is no Secret: %+v", o)
		}
	})
}
