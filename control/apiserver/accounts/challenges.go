package accounts

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"maps"
	"slices"
	"time"
)

// challengeLasts is time enough to fetch a phone.
const challengeLasts = 5 * time.Minute

// challenges are what passkeys sign. Each is a time and a nonce with their MAC, so that asking for one takes no
// memory. The key is this process's, so a challenge works once in the whole cluster, without quorum.
type challenges struct {
	key   []byte
	began time.Time
	spent map[string]time.Time // guarded by Users.hashing
}

func newChallenges() *challenges {
	return &challenges{key: []byte(rand.Text()), began: time.Now(), spent: map[string]time.Time{}}
}

func (c *challenges) seal(body []byte) string {
	mac := hmac.New(sha256.New, c.key)
	mac.Write(body)
	return base64.RawURLEncoding.EncodeToString(slices.Concat(body, mac.Sum(nil)))
}

func (c *challenges) issue() string {
	return c.seal(append(binary.BigEndian.AppendUint64(nil, uint64(time.Since(c.began))), rand.Text()...))
}

// open tells whether a challenge is of this process, recent and not spent.
func (c *challenges) open(challenge string) bool {
	raw, err := base64.RawURLEncoding.DecodeString(challenge)
	if err != nil || !hmac.Equal([]byte(challenge), []byte(c.seal(raw[:max(0, len(raw)-sha256.Size)]))) {
		return false
	}
	_, spent := c.spent[challenge]
	return !spent && time.Since(c.began)-time.Duration(binary.BigEndian.Uint64(raw)) < challengeLasts
}

func (c *challenges) spend(challenge string) {
	maps.DeleteFunc(c.spent, func(_ string, at time.Time) bool { return time.Since(at) > challengeLasts })
	c.spent[challenge] = time.Now()
}
