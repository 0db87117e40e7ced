package acme

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"sync"

	rfc8555 "github.com/mholt/acmez/v3/acme"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/keyutil"
)

const (
	// accountSecret in kube-system has the account's key in tls.key, and in previousKey one that it has replaced.
	accountSecret, previousKey = "rookery-acme-account", "previous.key"
)

// accounts has the cluster's account at the issuer.
type accounts struct {
	cfg Config
	mu  sync.Mutex // orders take turns, so that they make one account
}

// get registers the stored key for each order. An issuer answers with the account that it has, or makes it again if
// it has lost it. A key that is missing, damaged or deactivated is replaced once the issuer has accepted a new one.
func (a *accounts) get(ctx context.Context, client *rfc8555.Client) (rfc8555.Account, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	have, err := read(ctx, a.cfg.Client.CoreV1().Secrets(metav1.NamespaceSystem), accountSecret)
	if err != nil {
		return rfc8555.Account{}, err
	}
	if have != nil {
		parsed, err := keyutil.ParsePrivateKeyPEM(have.Data[corev1.TLSPrivateKeyKey])
		if key, ok := parsed.(crypto.Signer); ok {
			var account rfc8555.Account
			if account, err = a.register(ctx, client, key); !errors.Is(err, errDeactivated) {
				return account, err
			}
		}
		a.cfg.Logger.Warn("the ACME account cannot be used, making another one", "secret", metav1.NamespaceSystem+"/"+accountSecret, "err", err)
	}
	key, keyPEM, err := newKey()
	if err != nil {
		return rfc8555.Account{}, err
	}
	account, err := a.register(ctx, client, key)
	if err != nil {
		return account, err
	}
	return account, a.keep(ctx, have, keyPEM)
}

var errDeactivated = errors.New("the issuer does not accept the account")

func (a *accounts) register(ctx context.Context, client *rfc8555.Client, key crypto.Signer) (rfc8555.Account, error) {
	account := rfc8555.Account{PrivateKey: key, TermsOfServiceAgreed: true}
	if a.cfg.Email != "" {
		account.Contact = []string{"mailto:" + a.cfg.Email}
	}
	account, err := client.NewAccount(ctx, account)
	var p rfc8555.Problem
	switch {
	case errors.As(err, &p) && p.Type == rfc8555.ProblemTypeUnauthorized: // RFC 8555 7.3.6
		err = fmt.Errorf("%w: %w", errDeactivated, err)
	case account.Status == rfc8555.StatusDeactivated || account.Status == rfc8555.StatusRevoked:
		err = errDeactivated
	}
	if err != nil {
		return account, fmt.Errorf("register with the issuer: %w", err)
	}
	return account, nil
}

// keep stores a key in the Secret that there is; have is nil if there is none.
func (a *accounts) keep(ctx context.Context, have *corev1.Secret, keyPEM []byte) (err error) {
	secrets, data := a.cfg.Client.CoreV1().Secrets(metav1.NamespaceSystem), map[string][]byte{corev1.TLSPrivateKeyKey: keyPEM}
	if have == nil {
		_, err = secrets.Create(ctx, &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: accountSecret}, Data: data}, metav1.CreateOptions{})
	} else {
		data[previousKey] = have.Data[corev1.TLSPrivateKeyKey]
		have.Data = data
		_, err = secrets.Update(ctx, have, metav1.UpdateOptions{})
	}
	if err != nil {
		return fmt.Errorf("keep the account's key: %w", err)
	}
	return nil
}

// newKey makes a key, and gives it in PEM as well.
func newKey() (key *ecdsa.PrivateKey, keyPEM []byte, err error) {
	key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("make a key: %w", err)
	}
	der, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		return nil, nil, fmt.Errorf("encode a key: %w", err)
	}
	return key, pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der}), nil
}
