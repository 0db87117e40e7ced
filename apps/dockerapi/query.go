package dockerapi

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// filters are the values of each key. All keys must match, by any of their values; labels by all.
type filters map[string][]string

// filtersOf reads both of Docker's encodings.
func filtersOf(r *http.Request, known ...string) (filters, error) {
	f, text := filters{}, []byte(cmp.Or(r.FormValue("filters"), "{}"))
	var sets map[string]map[string]bool
	if json.Unmarshal(text, &sets) == nil {
		for key, set := range sets {
			f[key] = slices.Collect(maps.Keys(set))
		}
	} else if err := json.Unmarshal(text, &f); err != nil {
		return nil, fail(http.StatusBadRequest, "invalid filter: %v", err)
	}
	for key := range f {
		if !slices.Contains(known, key) {
			return nil, fail(http.StatusBadRequest, "invalid filter '%s': Rookery has %s", key, strings.Join(known, ", "))
		}
	}
	return f, nil
}

func (f filters) match(key string, matches func(string) bool) bool {
	return len(f[key]) == 0 || slices.ContainsFunc(f[key], matches)
}

func (f filters) is(key string, values ...string) bool {
	return f.match(key, func(want string) bool { return slices.Contains(values, want) })
}

// checkBool refuses values of a key that are neither true nor false.
func (f filters) checkBool(key string) error {
	for _, value := range f[key] {
		if _, err := strconv.ParseBool(value); err != nil {
			return fail(http.StatusBadRequest, "invalid filter '%s=%s': write true or false", key, value)
		}
	}
	return nil
}

func (f filters) isBool(key string, value bool) bool {
	return f.match(key, func(text string) bool {
		want, err := strconv.ParseBool(text)
		return err == nil && want == value
	})
}

func (f filters) begins(key, id string) bool {
	return f.match(key, func(want string) bool { return strings.HasPrefix(id, want) })
}

// named takes regular expressions. As in Docker, an invalid one matches nothing.
func (f filters) named(names ...string) bool {
	return f.match("name", func(want string) bool {
		re, err := regexp.Compile(want)
		return err == nil && slices.ContainsFunc(names, re.MatchString)
	})
}

func (f filters) labelled(labels map[string]string) bool {
	return !slices.ContainsFunc(f["label"], func(label string) bool {
		key, want, valued := strings.Cut(label, "=")
		value, has := labels[key]
		return !has || valued && value != want
	})
}

func isSet(r *http.Request, key string) bool { return isTrue(r.FormValue(key)) }

func isTrue(value string) bool {
	return !slices.Contains([]string{"", "0", "no", "false", "none"}, strings.ToLower(value))
}

// timeOf reads seconds since 1970, with a fraction. It is zero if there are none, and for an earlier time, such as the
// year 1 that Go's clients send for none.
func timeOf(r *http.Request, key string) (time.Time, error) {
	whole, fraction, _ := strings.Cut(cmp.Or(r.FormValue(key), "0"), ".")
	seconds, err := strconv.ParseInt(whole, 10, 64)
	rest, badFraction := time.ParseDuration("0." + fraction + "s")
	if err != nil || badFraction != nil {
		return time.Time{}, fail(http.StatusBadRequest, "%s must be a Unix time, not %q", key, r.FormValue(key))
	} else if seconds < 0 || seconds == 0 && rest == 0 {
		return time.Time{}, nil
	}
	return time.Unix(seconds, int64(rest)).UTC(), nil
}
