package lanca

import (
	"context"
	"crypto/ecdsa"
	"crypto/tls"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/util/keyutil"
)

const (
	// Secret in kube-system has the CA. An empty one asks the leader to make it.
	Secret = "rookery-lan-ca"
	// Its keys are not those of a TLS Secret, so that no Ingress can show it.
	certKey, keyKey = "ca.crt", "ca.key"
	// grown is on the Secret from when its scope grows until an administrator has fetched the certificate.
	grown = "rookery.io/import-again"
	// fetchEvery is how often [Fetch] looks whether the leader has made it.
	fetchEvery = 100 * time.Millisecond
)

// parse reads the Secret's CA; nil: it is not made yet.
func parse(s *corev1.Secret) (*authority, error) {
	if len(s.Data) == 0 {
		return nil, nil
	}
	pair, err := tls.X509KeyPair(s.Data[certKey], s.Data[keyKey])
	if err != nil {
		return nil, fmt.Errorf("the Secret %s/%s is damaged: %w", metav1.NamespaceSystem, Secret, err)
	}
	key, ok := pair.PrivateKey.(*ecdsa.PrivateKey)
	if ca := pair.Leaf; !ok || !ca.IsCA || len(ca.PermittedDNSDomains) == 0 || len(ca.PermittedIPRanges) == 0 {
		return nil, fmt.Errorf("the Secret %s/%s holds no CA with name constraints", metav1.NamespaceSystem, Secret)
	}
	return &authority{pair.Leaf, key, ScopeOf(pair.Leaf)}, nil
}

// next is the Secret with a CA for a scope; nil if it has that already. A leader without a zone keeps the CA's.
func next(s *corev1.Secret, want Scope, now time.Time) (*corev1.Secret, error) {
	before, err := parse(s)
	if err != nil {
		return nil, err
	}
	s = s.DeepCopy()
	if before != nil {
		if want.Zone == "" {
			want.Zone = before.scope.Zone
		}
		if !want.beyond(before.scope).empty() {
			metav1.SetMetaDataAnnotation(&s.ObjectMeta, grown, "true")
		} else if before.scope.beyond(want).empty() {
			return nil, nil
		}
	}
	ca, err := newAuthority(before, want, now)
	if err != nil {
		return nil, err
	}
	key, err := keyutil.MarshalPrivateKeyToPEM(ca.key)
	if err != nil {
		return nil, fmt.Errorf("encode the key: %w", err)
	}
	s.Data = map[string][]byte{certKey: ca.certPEM(), keyKey: key}
	return s, nil
}

// Fetch returns the CA's certificate in PEM to an administrator, and has the leader make it if there is none. It
// blocks until then, or until ctx ends. secrets are those of kube-system.
func Fetch(ctx context.Context, secrets corev1client.SecretInterface) ([]byte, error) {
	for {
		s, err := secrets.Get(ctx, Secret, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			s, err = secrets.Create(ctx, &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: Secret}}, metav1.CreateOptions{})
		}
		if err == nil && s.Annotations[grown] != "" {
			delete(s.Annotations, grown)
			s, err = secrets.Update(ctx, s, metav1.UpdateOptions{})
		}
		switch {
		case ctx.Err() != nil || apierrors.IsAlreadyExists(err) || apierrors.IsConflict(err):
		case err != nil:
			return nil, err
		case len(s.Data) > 0:
			ca, err := parse(s)
			if err != nil {
				return nil, fmt.Errorf("%w; `rookery rotate lan-ca` makes a new one", err)
			}
			return ca.certPEM(), nil
		}
		select {
		case <-ctx.Done():
			return nil, errors.New("the leader has not made it: see `rookery status`, and that all peers have this version")
		case <-time.After(fetchEvery):
		}
	}
}

// Discard drops the CA with its key, if there is one. The leader then makes another.
func Discard(ctx context.Context, secrets corev1client.SecretInterface) error {
	_, err := secrets.Patch(ctx, Secret, types.MergePatchType, []byte(`{"data":null}`), metav1.PatchOptions{})
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}
