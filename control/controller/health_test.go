package controller

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestThePodsOfAFullPeerAreWrittenTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var pods []*corev1.Pod
		for i := range 110 {
			pods = append(pods, &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint(i)}})
		}
		var written atomic.Int32
		refused, began := errors.New("refused"), time.Now()
		err := eachPod(t.Context(), pods, func(pod *corev1.Pod) error {
			if time.Sleep(100 * time.Millisecond); pod.Name == "0" { // a slow write, by the fake clock
				return refused
			}
			written.Add(1)
			return nil
		})
		if took := time.Since(began); !errors.Is(err, refused) || written.Load() != 109 || took > time.Second {
			t.Errorf("%d are written after %s: %v", written.Load(), took, err)
		}
	})
}
