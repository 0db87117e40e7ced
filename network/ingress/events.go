package ingress

import (
	"context"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
)

const (
	// patience is how long a problem lasts before it is told: what is applied together comes one after the other.
	patience = 3 * time.Second
	// silence is how long a problem that comes and goes is told once.
	silence = 10 * time.Minute
)

// complaints makes Events of what is wrong with Ingresses: of each cause once for as long as it lasts.
type complaints struct {
	client kubernetes.Interface
	kick   func(any) // asks for another update
	known  map[string]*complaint
}

type complaint struct{ since, reported time.Time }

// update takes all that is wrong now.
func (c *complaints) update(ctx context.Context, faults []Fault) error {
	now := time.Now()
	var errs []error
	var next time.Duration
	lasts := map[string]bool{}
	for _, f := range faults {
		key := string(f.Object.UID) + " " + f.Message
		lasts[key] = true
		k := c.known[key]
		if k == nil {
			k = &complaint{since: now}
			c.known[key] = k
		}
		switch wait := k.since.Add(patience).Sub(now); {
		case !k.reported.IsZero():
		case wait > 0:
			next = max(next, wait)
		default:
			if err := tell(ctx, c.client, f.Object, f.Message); err != nil {
				errs = append(errs, err)
				continue
			}
			k.reported = now
		}
	}
	for key, k := range c.known {
		if !lasts[key] && now.Sub(k.reported) > silence {
			delete(c.known, key)
		}
	}
	if next > 0 {
		time.AfterFunc(next, func() { c.kick(nil) })
	}
	return errors.Join(errs...)
}

// referenceTo is what Events about an Ingress name.
func referenceTo(ing *networkingv1.Ingress) corev1.ObjectReference {
	return corev1.ObjectReference{Kind: "Ingress", APIVersion: networkingv1.SchemeGroupVersion.String(), Namespace: ing.Namespace, Name: ing.Name, UID: ing.UID}
}

// tell makes an Event of a problem.
func tell(ctx context.Context, client kubernetes.Interface, about corev1.ObjectReference, message string) error {
	now := metav1.Now()
	event := &corev1.Event{
		ObjectMeta:     metav1.ObjectMeta{Name: fmt.Sprintf("%s.%x", about.Name, now.UnixNano()), Namespace: about.Namespace},
		InvolvedObject: about, Type: corev1.EventTypeWarning, Reason: "NotServed", Message: message,
		Source: corev1.EventSource{Component: "rookery-ingress"}, FirstTimestamp: now, LastTimestamp: now, Count: 1,
	}
	if _, err := client.CoreV1().Events(about.Namespace).Create(ctx, event, metav1.CreateOptions{}); err != nil {
		return fmt.Errorf("make event: %w", err)
	}
	return nil
}
