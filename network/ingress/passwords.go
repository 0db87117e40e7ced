package ingress

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"sync"

	"github.com/tg123/go-htpasswd"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
)

// login names the Secret with the passwords for an Ingress.
type login struct {
	certRef
	keyed bool // each of its keys is a user; else its key "auth" is a file of htpasswd
}

// logins are the passwords that Ingresses name. Each Secret is followed by itself: others are
// none of the proxy's business. The zero value follows none. It is for one goroutine.
type logins struct {
	followed map[login]*followed
}

type followed struct {
	stop   context.CancelFunc
	kept   cache.Indexer
	parsed *passwords
}

// read returns the passwords of these Secrets, and follows them until ctx ends or another read
// does without them. It may wait for seconds for one that is new.
func (l *logins) read(ctx context.Context, client kubernetes.Interface, want map[login]bool, changed func()) map[login]*passwords {
	if l.followed == nil {
		l.followed = map[login]*followed{}
	}
	for at, f := range l.followed {
		if !want[at] {
			f.stop()
			delete(l.followed, at)
		}
	}
	out := map[login]*passwords{}
	for at := range want {
		if l.followed[at] == nil {
			l.followed[at] = followSecret(ctx, client, at.certRef, changed)
		}
		out[at] = l.followed[at].read(at)
	}
	return out
}

func followSecret(ctx context.Context, client kubernetes.Interface, ref certRef, changed func()) *followed {
	ctx, stop := context.WithCancel(ctx)
	this := func(o *metav1.ListOptions) {
		o.FieldSelector = fields.OneTermEqualSelector(metav1.ObjectNameField, ref.name).String()
	}
	return &followed{stop: stop, kept: followSecrets(ctx, client, changed, informers.WithNamespace(ref.namespace), informers.WithTweakListOptions(this))}
}

func (f *followed) read(at login) *passwords {
	obj, _, err := f.kept.GetByKey(at.namespace + "/" + at.name)
	secret, _ := obj.(*corev1.Secret)
	switch {
	case err != nil || secret == nil:
		f.parsed = &passwords{err: fmt.Errorf("there is no Secret %s/%s", at.namespace, at.name)}
	case f.parsed == nil || f.parsed.version != secret.ResourceVersion:
		f.parsed = parsePasswords(secret, at.keyed)
	}
	return f.parsed
}

// passwords are those of one version of a Secret.
type passwords struct {
	version string
	err     error // why there are none
	file    *htpasswd.File

	salt  [16]byte
	right sync.Map // checksums of what matched: the hashes are slow by design, and a browser sends its password each time
}

func parsePasswords(s *corev1.Secret, keyed bool) *passwords {
	p := &passwords{version: s.ResourceVersion}
	if p.file, p.err = usersOf(s, keyed); p.err != nil {
		p.err = fmt.Errorf("the Secret %s/%s %w", s.Namespace, s.Name, p.err)
	}
	_, _ = rand.Read(p.salt[:]) // which never fails
	return p
}

func (p *passwords) match(user, password string) bool {
	sum := sha256.Sum256(fmt.Appendf(p.salt[:], "%q %q", user, password))
	if _, ok := p.right.Load(sum); ok {
		return true
	}
	if !p.file.Match(user, password) {
		return false
	}
	p.right.Store(sum, nil)
	return true
}
