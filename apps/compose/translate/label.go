package translate

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"regexp"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"
)

var notInLabel = regexp.MustCompile(`[^a-z0-9-]+`)

// dnsLabel makes a DNS label of any name: My_App gives my-app. One that is too long is cut and gets a hash.
// Different names can give the same label; see distinctLabels and stableLabel.
func dnsLabel(name string) string {
	label := plainLabel(name)
	if label == "" || len(label) > validation.DNS1123LabelMaxLength {
		return suffixed(label, hashOf(name))
	}
	return label
}

// stableLabel makes a DNS label that no other name gives, and that depends on nothing but the name: a name that is
// not a label already gets a hash.
func stableLabel(name string) string {
	if dnsLabel(name) == name {
		return name
	}
	return suffixed(plainLabel(name), hashOf(name))
}

// distinctLabels gives each name its dnsLabel, or its stableLabel where several would have the same.
func distinctLabels(names []string) map[string]string {
	users := map[string]int{}
	for _, name := range names {
		users[dnsLabel(name)]++
	}
	labels := map[string]string{}
	for _, name := range names {
		labels[name] = dnsLabel(name)
		if users[dnsLabel(name)] > 1 {
			labels[name] = stableLabel(name)
		}
	}
	return labels
}

// suffixed joins a label and a short suffix to a label. If the first has to be cut, a hash of it is put in between.
func suffixed(label, suffix string) string {
	if room := validation.DNS1123LabelMaxLength - len(suffix) - 1; len(label) > room {
		hash := hashOf(label)
		label = strings.TrimRight(label[:room-len(hash)-1], "-") + "-" + hash
	}
	return strings.TrimLeft(label+"-"+suffix, "-")
}

// hashOf returns ten hexadecimal digits that stand for the parts.
func hashOf(parts ...string) string {
	hash := sha256.New()
	for _, part := range parts {
		fmt.Fprintf(hash, "%d:%s", len(part), part)
	}
	return hex.EncodeToString(hash.Sum(nil)[:5])
}

func plainLabel(name string) string {
	return strings.Trim(notInLabel.ReplaceAllString(strings.ToLower(name), "-"), "-")
}
