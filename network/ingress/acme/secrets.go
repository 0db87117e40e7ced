package acme

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
)

const (
	// Annotation is "true" on the Secrets that may be written.
	Annotation = "ingress.rookery.io/acme"
	// issuerAnnotation has the directory of the issuer that the certificate is from.
	issuerAnnotation = "ingress.rookery.io/acme-issuer"
	// stagingDirectory is that of Let's Encrypt's test issuer, whose certificates say stagingName.
	stagingDirectory, stagingName = "https://acme-staging-v02.api.letsencrypt.org/directory", "(STAGING) Let's Encrypt"
	// cert-manager has this annotation on its Secrets, and others of its group.
	certManagerGroup, certManagerMark = "cert-manager.io/", "cert-manager.io/certificate-name"
	// storeAttempts, a second apart: a certificate that is not stored has to be ordered again.
	storeAttempts = 5
)

var errNotStored = errors.New("the certificate was issued and not stored")

// Slim is an informer's transform that drops of a Secret what [Manager.Sync] does not read.
func Slim(obj any) (any, error) {
	s, ok := obj.(*corev1.Secret)
	if !ok {
		return obj, nil
	}
	out := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: s.Namespace, Name: s.Name, UID: s.UID, ResourceVersion: s.ResourceVersion}}
	for _, name := range []string{Annotation, issuerAnnotation, certManagerMark} {
		if value, ok := s.Annotations[name]; ok {
			metav1.SetMetaDataAnnotation(&out.ObjectMeta, name, value)
		}
	}
	if cert := s.Data[corev1.TLSCertKey]; len(cert) > 0 {
		out.Data = map[string][]byte{corev1.TLSCertKey: cert, corev1.TLSPrivateKeyKey: s.Data[corev1.TLSPrivateKeyKey]}
	}
	return out, nil
}

// storedIn reads a Secret, which may be nil.
func storedIn(s *corev1.Secret) stored {
	if s == nil {
		return stored{}
	}
	out := stored{origin: user, uid: string(s.UID), issuer: s.Annotations[issuerAnnotation]}
	switch mark := s.Annotations[Annotation]; {
	case mark == "true":
		out.origin = rookery
	case mark == "" && s.Annotations[certManagerMark] != "":
		out.origin = certManager
	}
	if cert, err := tls.X509KeyPair(s.Data[corev1.TLSCertKey], s.Data[corev1.TLSPrivateKeyKey]); err == nil {
		out.leaf = cert.Leaf
	}
	if out.issuer == "" && out.leaf != nil && slices.Contains(out.leaf.Issuer.Organization, stagingName) {
		out.issuer = stagingDirectory
	}
	return out
}

// noteIssuer takes a certificate of an earlier version for one of the issuer that is set, so that a change shows.
func (m *Manager) noteIssuer(ctx context.Context, name types.NamespacedName, have stored) {
	if have.issuer != "" {
		return
	}
	secrets := m.cfg.Client.CoreV1().Secrets(name.Namespace)
	s, err := read(ctx, secrets, name.Name)
	if now := storedIn(s); now.id() == have.id() && now.issuer == "" {
		s.Annotations[issuerAnnotation] = m.cfg.Directory
		_, err = secrets.Update(ctx, s, metav1.UpdateOptions{})
	}
	if err != nil && ctx.Err() == nil {
		m.cfg.Logger.Warn("a certificate's issuer is not noted, trying again later", "secret", name.String(), "err", err)
	}
}

// read returns a Secret as it is now; nil: there is none.
func read(ctx context.Context, secrets corev1client.SecretInterface, name string) (*corev1.Secret, error) {
	s, err := secrets.Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the Secret %s: %w", name, err)
	}
	return s, nil
}

// store puts a certificate into its Secret.
func store(ctx context.Context, secrets corev1client.SecretInterface, name, issuer string, chain, key []byte) error {
	data := map[string][]byte{corev1.TLSCertKey: chain, corev1.TLSPrivateKeyKey: key}
	for attempt := 1; ; attempt++ {
		err := write(ctx, secrets, name, issuer, data)
		if err == nil {
			return nil
		}
		if attempt == storeAttempts || ctx.Err() != nil {
			return fmt.Errorf("%w: %w", errNotStored, err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Second):
		}
	}
}

func write(ctx context.Context, secrets corev1client.SecretInterface, name, issuer string, data map[string][]byte) error {
	s, err := read(ctx, secrets, name)
	switch {
	case err != nil:
		return err
	case s == nil:
		meta := metav1.ObjectMeta{Name: name, Annotations: map[string]string{Annotation: "true", issuerAnnotation: issuer}}
		_, err = secrets.Create(ctx, &corev1.Secret{ObjectMeta: meta, Type: corev1.SecretTypeTLS, Data: data}, metav1.CreateOptions{})
		return err
	case storedIn(s).origin == user:
		return errors.New("somebody has made the Secret meanwhile")
	}
	// What cert-manager noted is of the old certificate, and the Secret is to outlive its Certificate.
	maps.DeleteFunc(s.Annotations, func(name, _ string) bool { return strings.HasPrefix(name, certManagerGroup) })
	s.OwnerReferences = slices.DeleteFunc(s.OwnerReferences, func(o metav1.OwnerReference) bool {
		return strings.HasPrefix(o.APIVersion, certManagerGroup)
	})
	s.Annotations[Annotation], s.Annotations[issuerAnnotation], s.Data = "true", issuer, data
	_, err = secrets.Update(ctx, s, metav1.UpdateOptions{})
	return err
}
