package revisions

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clientv1 "k8s.io/client-go/kubernetes/typed/core/v1"

	"github.com/rundigitalplatform/rookery/api/delivery"
)

const (
	// secretType is that of the Secrets. They are Secrets because files and variables may have credentials.
	secretType = delivery.Group + "/revision"
	// partSize fits a Secret, and a request in base64.
	partSize = 512 << 10

	// The keys of their data. All but keyPart are the same in all parts of a revision.
	keyPart   = "part"
	keyParts  = "parts"
	keySource = "source"
	keyDigest = "digest"
	keySerial = "serial"
)

// ErrMissing says that the cluster lacks a revision's files, or a part of them.
var ErrMissing = errors.New("its files are no longer in the cluster; they come back when the origin is fetched with them")

// Store has the revisions of one Source.
type Store struct {
	Secrets clientv1.SecretsGetter
	Source  *delivery.Source
}

func (s Store) secrets() clientv1.SecretInterface { return s.Secrets.Secrets(s.Source.Namespace) }

func (s Store) name(digest string, part int) string {
	return fmt.Sprintf("revision.%s.%.16s-%d", s.Source.Name, digest, part)
}

// Put stores an archive, unless it is there. It repairs one that is not whole. The Secrets are deleted with the Source.
func (s Store) Put(ctx context.Context, a *Archive) error {
	parts := slices.Collect(slices.Chunk(a.data, partSize))
	for i, part := range parts {
		secret := &corev1.Secret{Type: secretType, Data: map[string][]byte{
			keyPart: part, keyParts: fmt.Append(nil, len(parts)), keySerial: fmt.Append(nil, a.serial),
			keySource: []byte(s.Source.Name), keyDigest: []byte(a.Digest),
		}}
		secret.Name = s.name(a.Digest, i)
		secret.OwnerReferences = []metav1.OwnerReference{
			{APIVersion: delivery.APIVersion, Kind: delivery.Kind, Name: s.Source.Name, UID: s.Source.UID},
		}
		stored, err := s.secrets().Get(ctx, secret.Name, metav1.GetOptions{})
		switch {
		case apierrors.IsNotFound(err):
			_, err = s.secrets().Create(ctx, secret, metav1.CreateOptions{})
		case err == nil && !(bytes.Equal(stored.Data[keyPart], part) && slices.Equal(stored.OwnerReferences, secret.OwnerReferences)):
			_, err = s.secrets().Update(ctx, secret, metav1.UpdateOptions{})
		}
		if err != nil {
			return fmt.Errorf("store the revision's files: %w", err)
		}
	}
	return nil
}

// Get reads an archive. Archive.Unpack checks it.
func (s Store) Get(ctx context.Context, digest string) (*Archive, error) {
	a := &Archive{Digest: digest}
	for i, parts := 0, 1; i < parts; i++ {
		secret, err := s.secrets().Get(ctx, s.name(digest, i), metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			return nil, ErrMissing
		} else if err != nil {
			return nil, fmt.Errorf("read the revision's files: %w", err)
		}
		if parts, err = strconv.Atoi(string(secret.Data[keyParts])); err != nil || parts > MaxSize/partSize {
			return nil, ErrMissing
		}
		a.data = append(a.data, secret.Data[keyPart]...)
	}
	return a, nil
}

// Retain deletes all revisions but these. The files of the Source's bundle stay, and those of one that is being offered.
func (s Store) Retain(ctx context.Context, digests []string) error {
	list, err := s.secrets().List(ctx, metav1.ListOptions{FieldSelector: "type=" + secretType})
	if err != nil {
		return err
	}
	bundle := s.Source.Spec.Bundle
	for _, secret := range list.Items {
		serial, _ := strconv.ParseInt(string(secret.Data[keySerial]), 10, 64) // none is 0
		if string(secret.Data[keySource]) != s.Source.Name || slices.Contains(digests, string(secret.Data[keyDigest])) ||
			bundle != nil && serial > 0 && serial >= bundle.Serial {
			continue
		}
		if err := s.secrets().Delete(ctx, secret.Name, metav1.DeleteOptions{}); err != nil && !apierrors.IsNotFound(err) {
			return err
		}
	}
	return nil
}
