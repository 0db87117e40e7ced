package translate

import (
	"encoding/json"
	"errors"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/internal/suggest"
)

// extensionKey holds what a file says to Rookery alone. Docker Compose passes over it.
const extensionKey = "x-rookery"

// serviceExtension is x-rookery of a service.
type serviceExtension struct {
	// Update is a value of the annotation rookery.io/update.
	Update string `json:"update"`
	// Hosts get an Ingress to Port, with certificates of the LAN's CA, or else by ACME.
	Hosts []string `json:"hosts"`
	Port  uint16   `json:"port"`
	ACME  bool     `json:"acme"`
	// Public are the peers at whose public addresses the ports answer; nil: the project's host.
	Public []string `json:"public"`
}

// extension reads x-rookery of the thing at path into a pointer to a struct with JSON tags. It refuses unknown keys and
// values of the wrong type. As elsewhere in a Compose file, a number may stand for a string, a string for a number or
// a boolean, and one string for a list.
func (t *translation) extension(path string, extensions types.Extensions, into any) {
	path = strings.TrimPrefix(path+"."+extensionKey, ".")
	given, isMapping := extensions[extensionKey].(map[string]any)
	if !isMapping && extensions[extensionKey] != nil {
		t.refuse(path, "must be a mapping of keys to values")
	}
	fields := map[string]reflect.Value{}
	target := reflect.ValueOf(into).Elem()
	for _, field := range reflect.VisibleFields(target.Type()) {
		if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); name != "" {
			fields[name] = target.FieldByIndex(field.Index)
		}
	}
	for key, value := range given {
		if field, known := fields[key]; !known {
			t.refuse(path+"."+key, "there is no such key%s", suggestion(key, slices.Sorted(maps.Keys(fields))))
		} else if err := decodeLoosely(value, field); err != nil {
			t.refuse(path+"."+key, "%v", err)
		}
	}
}

// decodeLoosely sets the field to the value, or else to the first of its other spellings that fits.
func decodeLoosely(value any, field reflect.Value) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	spellings := []string{string(text)}
	switch value := value.(type) {
	case string:
		spellings = append(spellings, value, "["+string(text)+"]")
	case int, int64, uint64, float64, bool:
		spellings = append(spellings, `"`+string(text)+`"`)
	}
	for _, spelling := range spellings {
		decoded := reflect.New(field.Type())
		decoder := json.NewDecoder(strings.NewReader(spelling))
		decoder.DisallowUnknownFields()
		if json.Valid([]byte(spelling)) && decoder.Decode(decoded.Interface()) == nil {
			field.Set(decoded.Elem())
			return nil
		}
	}
	return errors.New(string(text) + " is not " + kindOfValue(field.Type()))
}

func kindOfValue(typ reflect.Type) string {
	switch zero := reflect.Zero(typ); {
	case typ.Kind() == reflect.Pointer:
		return kindOfValue(typ.Elem())
	case typ.Kind() == reflect.String:
		return "a string"
	case typ.Kind() == reflect.Bool:
		return "true or false"
	case typ.Kind() == reflect.Slice:
		return "a list, of which each entry is " + kindOfValue(typ.Elem())
	case zero.CanInt(), zero.CanUint():
		return "a whole number in the range of this key"
	}
	return "a valid value for this key"
}

// suggestion ends a message about an unknown word with the nearest known one, or else with all of them.
func suggestion(word string, known []string) string {
	if len(known) == 0 {
		return " here: remove it"
	}
	if nearest := suggest.Nearest(word, known); nearest != "" {
		return `; did you mean "` + nearest + `"?`
	}
	return "; there are " + strings.Join(known, ", ")
}
