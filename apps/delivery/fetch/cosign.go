package fetch

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2/content"
	"oras.land/oras-go/v2/errdef"
	"oras.land/oras-go/v2/registry"
)

const (
	// cosign 2 puts the signature of a layer into this annotation, in a manifest whose tag is made of the digest.
	signatureAnnotation = "dev.cosignproject.cosign/signature"
	// cosign 3 attaches a Sigstore bundle as a referrer. Its predicate tells a signature from an attestation.
	bundleType    = "application/vnd.dev.sigstore.bundle.v0.3+json"
	signPredicate = "https://sigstore.dev/cosign/sign/v1"
	// maxSignatures of one artifact are looked at.
	maxSignatures = 100
)

// signer describes the key with which cosign has signed an artifact. No transparency log is asked.
func (a *artifact) signer(ctx context.Context, signed ocispec.Descriptor, keys keyring) (string, error) {
	tag := fmt.Sprintf("%s-%s.sig", signed.Digest.Algorithm(), signed.Digest.Encoded())
	name, seen, err := a.signerIn(ctx, tag, signed.Digest, keys)
	var referrers []ocispec.Descriptor
	if name == "" && err == nil {
		// Not all registries keep the artifact type of a referrer, so they are not filtered by it.
		referrers, err = registry.Referrers(ctx, a.Repository, signed, "")
	}
	for _, referrer := range referrers[:min(len(referrers), maxSignatures)] {
		var n int
		name, n, err = a.signerIn(ctx, referrer.Digest.String(), signed.Digest, keys)
		if seen += n; name != "" || err != nil {
			break
		}
	}
	switch {
	case err != nil:
		return "", fmt.Errorf("not verified: %w", explainRegistry(err))
	case name != "":
		return name, nil
	case seen > 0:
		return "", fmt.Errorf("%w: none of its signatures is by a key of the source: sign it with one", ErrSignature)
	}
	return "", fmt.Errorf("%w: it has no signature: sign it with `cosign sign --key`", ErrSignature)
}

// signerIn looks for a good signature in a manifest, which may be missing, and counts those that it has seen.
func (a *artifact) signerIn(
	ctx context.Context, reference string, signed digest.Digest, keys keyring,
) (name string, seen int, err error) {
	_, manifest, err := a.manifest(ctx, reference)
	if errors.Is(err, errdef.ErrNotFound) {
		return "", 0, nil
	}
	for _, layer := range manifest.Layers {
		signature := layer.Annotations[signatureAnnotation]
		if signature == "" && layer.MediaType != bundleType || layer.Size > maxManifest || layer.Digest.Validate() != nil {
			continue
		}
		seen++
		blob, err := content.FetchAll(ctx, a.Blobs(), layer)
		if err != nil {
			return "", seen, err
		}
		if signature != "" {
			name = keys.verifySimple(blob, signature, signed)
		} else {
			name = keys.verifyBundle(blob, signed)
		}
		if name != "" || seen == maxSignatures {
			break
		}
	}
	return name, seen, err
}

// verifySimple checks a payload of "simple signing". It returns the name of the key, or nothing.
func (keys keyring) verifySimple(payload []byte, encoded string, signed digest.Digest) string {
	var claim struct {
		Critical struct {
			Image struct {
				Digest digest.Digest `json:"docker-manifest-digest"`
			}
		}
	}
	signature, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil || json.Unmarshal(payload, &claim) != nil || claim.Critical.Image.Digest != signed {
		return ""
	}
	return keys.verifyCosign(payload, signature)
}

// verifyBundle checks the in-toto statement in a bundle's DSSE envelope. It returns the name of the key, or nothing.
func (keys keyring) verifyBundle(text []byte, signed digest.Digest) string {
	var bundle struct {
		DSSEEnvelope struct {
			Payload     []byte
			PayloadType string
			Signatures  []struct{ Sig []byte }
		}
	}
	type subject struct{ Digest map[digest.Algorithm]string }
	var statement struct {
		PredicateType string
		Subject       []subject
	}
	isSigned := func(s subject) bool { return s.Digest[signed.Algorithm()] == signed.Encoded() }
	envelope := &bundle.DSSEEnvelope
	if json.Unmarshal(text, &bundle) != nil || json.Unmarshal(envelope.Payload, &statement) != nil ||
		statement.PredicateType != signPredicate || !slices.ContainsFunc(statement.Subject, isSigned) {
		return ""
	}
	message := fmt.Appendf(nil, "DSSEv1 %d %s %d %s",
		len(envelope.PayloadType), envelope.PayloadType, len(envelope.Payload), envelope.Payload)
	for _, s := range envelope.Signatures {
		if name := keys.verifyCosign(message, s.Sig); name != "" {
			return name
		}
	}
	return ""
}

func (keys keyring) verifyCosign(message, signature []byte) string {
	sum := sha256.Sum256(message)
	for _, k := range keys {
		good := false
		switch public := k.cosign.(type) {
		case *ecdsa.PublicKey:
			good = ecdsa.VerifyASN1(public, sum[:], signature)
		case *rsa.PublicKey:
			good = rsa.VerifyPKCS1v15(public, crypto.SHA256, sum[:], signature) == nil
		case ed25519.PublicKey:
			good = ed25519.Verify(public, message, signature)
		}
		if good {
			return k.name
		}
	}
	return ""
}
