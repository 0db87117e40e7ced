package backup

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"filippo.io/age"
)

const (
	ageMagic = "age-encryption.org/v1"
	// work makes each guess of a passphrase take 32 MB and some tenths of a second, also on a small board.
	work = 15
	// maxWork is the most that a file may ask for: 256 MB, as the program age does. The library would take 4 GB.
	maxWork = 18
)

// ErrNoKey refuses to store a backup without encryption.
var ErrNoKey = errors.New("a backup has the cluster's keys and must be encrypted: " +
	"run `rookery backup schedule DESTINATION`, which creates a passphrase for all backups")

// Key encrypts backups, and opens them. nil is none, which opens the unencrypted backups of earlier versions.
type Key struct {
	kind       string // in words
	passphrase bool
	recipients []age.Recipient
	refused    error // why there are no recipients
	openers    []opener
	secret     bool // an opener opens what the recipients encrypt
}

// opener is one way to open a backup.
type opener struct {
	age.Identity
	kind string // in words
}

// String says which kind of key this is, such as "a passphrase". It has nothing secret.
func (k *Key) String() string { return k.kind }

// CanEncrypt says why the key must not be used for new backups, and what to do; nil: it can be, or there is no key.
// Such a key may still open old ones.
func (k *Key) CanEncrypt() error {
	if k == nil {
		return nil
	}
	return k.refused
}

// Public tells whether the key can only encrypt.
func (k *Key) Public() bool { return k != nil && k.refused == nil && !k.secret }

// Or returns a key that encrypts as k does, and also opens what former opens. former may be nil.
func (k *Key) Or(former *Key) *Key {
	if former == nil {
		return k
	}
	both := *k
	both.openers = slices.Concat(k.openers, former.openers)
	return &both
}

// ForReadBack returns a key that encrypts to all whom k does, and can open what it has encrypted. For a public key that
// takes one more recipient, whose secret key is made here and never leaves the memory. Every backup that is stored is
// encrypted with such a key, so a nil k is [ErrNoKey].
func (k *Key) ForReadBack() (*Key, error) {
	if k == nil {
		return nil, ErrNoKey
	}
	if !k.Public() {
		return k, k.CanEncrypt()
	}
	both := &Key{kind: k.kind, recipients: slices.Clone(k.recipients)}
	if _, postQuantum := k.recipients[0].(*age.HybridRecipient); postQuantum { // age does not mix the kinds
		id, err := age.GenerateHybridIdentity()
		if err != nil {
			return nil, fmt.Errorf("make a key to read the backup back: %w", err)
		}
		both.addSecret(id, id.Recipient())
		return both, nil
	}
	//lint:ignore SA1019 It has to be of the kind that the user has.
	id, err := age.GenerateX25519Identity()
	if err != nil {
		return nil, fmt.Errorf("make a key to read the backup back: %w", err)
	}
	both.addSecret(id, id.Recipient())
	return both, nil
}

func (k *Key) addSecret(id age.Identity, public age.Recipient) {
	k.secret, k.openers = true, append(k.openers, opener{id, fmt.Sprintf("the age secret key of %.62s", public)})
	k.addPublic(public)
}

func (k *Key) addPublic(public age.Recipient) {
	if !slices.ContainsFunc(k.recipients, func(r age.Recipient) bool { return fmt.Sprint(r) == fmt.Sprint(public) }) {
		k.recipients = append(k.recipients, public)
	}
}

type plain struct{ io.Writer }

func (plain) Close() error { return nil }

func (k *Key) seal(w io.Writer) (io.WriteCloser, error) {
	if k == nil {
		return plain{w}, nil
	}
	if k.refused != nil {
		return nil, k.refused
	}
	return age.Encrypt(w, k.recipients...)
}

// open decrypts, and says with which kind of key.
func (k *Key) open(r io.Reader) (out io.Reader, with string, err error) {
	var all []age.Identity
	for _, o := range k.openers {
		all = append(all, telling{o, &with})
	}
	if len(all) > 0 {
		var wrong *age.NoIdentityMatchError
		if out, err = age.Decrypt(r, all...); !errors.As(err, &wrong) {
			return out, with, err
		}
	}
	if k.Public() {
		return nil, "", errors.New("the key can only make backups: to read one, give its secret part (AGE-SECRET-KEY-1…)")
	}
	return nil, "", fmt.Errorf("the backup was encrypted with another key: the key file has %s, which does not open it", k)
}

// telling notes the kind of the opener that fits.
type telling struct {
	opener
	fits *string
}

func (t telling) Unwrap(stanzas []*age.Stanza) ([]byte, error) {
	key, err := t.Identity.Unwrap(stanzas)
	if err == nil {
		*t.fits = t.kind
	}
	return key, err
}
