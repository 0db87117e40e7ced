package mounts

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"
)

// Certificates has the keys and certificates of podCertificate sources.
type Certificates interface {
	// Certificate returns both as PEM. It waits for the first ones until ctx ends.
	Certificate(ctx context.Context, pod *v1.Pod, volume string, source int) (key, chain []byte, err error)
}

// UseCertificates lets pods have podCertificate sources. Call it before any other method.
func (m *Manager) UseCertificates(c Certificates) { m.certificates = c }

const (
	// signerTime is how long a pod without a certificate waits for one before an event says so.
	signerTime = 3 * time.Second
	// checkCertificate is how often the files are compared with the newest certificate: nothing tells of a renewal.
	checkCertificate = time.Minute
)

// certificate puts a pod's key and certificate into the projection. Those on disk stay until there are new ones, as
// after a restart of the daemon, or on an island.
func (p *projection) certificate(ctx context.Context, source int, of *v1.PodCertificateProjection) error {
	if p.m.certificates == nil {
		return errors.New("this pod cannot have a podCertificate")
	}
	paths := slices.DeleteFunc([]string{of.CredentialBundlePath, of.KeyPath, of.CertificateChainPath},
		func(path string) bool { return path == "" })
	files, wait := p.written(paths), time.Duration(0)
	if files == nil {
		wait = signerTime
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	if key, chain, err := p.m.certificates.Certificate(ctx, p.pod, p.name, source); err == nil {
		files = map[string][]byte{of.CredentialBundlePath: slices.Concat(key, chain), of.KeyPath: key, of.CertificateChainPath: chain}
	} else if files == nil {
		return fmt.Errorf("no certificate from the signer %s, which has to run in the cluster: %w", of.SignerName, err)
	}
	for _, path := range paths {
		p.addCredential(path, files[path])
	}
	p.again(time.Now().Add(checkCertificate))
	return nil
}

// written returns these files of the volume; nil unless it has all. A power loss may have left one empty.
func (p *projection) written(paths []string) map[string][]byte {
	files := map[string][]byte{}
	for _, path := range paths {
		data, err := os.ReadFile(filepath.Join(p.m.volumeDir(p.pod.UID, p.name), path))
		if err != nil || len(data) == 0 {
			return nil
		}
		files[path] = data
	}
	return files
}
