package redact

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

const (
	lastApplied = "kubectl.kubernetes.io/last-applied-configuration"
	// longAnnotation is the length from which one that is no JSON may be an encoded manifest.
	longAnnotation = 256
)

// IsHelmRelease tells whether an object is one of Helm's records, which hold all values and manifests of a release.
func IsHelmRelease(object map[string]any) bool {
	labels := child(child(object, "metadata"), "labels")
	return object["type"] == "helm.sh/release.v1" || object["kind"] == "ConfigMap" && labels["owner"] == "helm"
}

func child(object map[string]any, key string) map[string]any {
	m, _ := object[key].(map[string]any)
	return m
}

// Strip takes out of an object of the API what may be secret because of where it is: the data of Secrets and
// ConfigMaps, literal values of variables and headers, and copies of manifests. Credentials among these are learnt.
// Strip all objects before [Redactor.Object] or [Redactor.Text] is called for anything.
func (r *Redactor) Strip(object map[string]any) {
	meta := child(object, "metadata")
	delete(meta, "managedFields")
	switch object["kind"] {
	case "Secret":
		for key, v := range child(object, "data") {
			text, _ := v.(string)
			plain, err := base64.StdEncoding.DecodeString(text)
			if err == nil && !(key == "namespace" && object["type"] == "kubernetes.io/service-account-token") {
				r.Learn(string(plain))
			}
		}
		hideAll(child(meta, "annotations"))
	case "CustomResourceDefinition":
		delete(child(object, "spec"), "versions") // schemas: large, and of no use in a report
	}
	version, _ := object["apiVersion"].(string)
	group, _, _ := strings.Cut(version, "/")
	r.strip(object, strings.Contains(group, ".") && !strings.HasSuffix(group, ".k8s.io"))
}

func hideAll(values map[string]any) {
	for key := range values {
		values[key] = Hidden
	}
	delete(values, lastApplied)
}

// strip walks any part of an object. custom: its fields are unknown, so the paths of its URLs may be secret, too.
func (r *Redactor) strip(v any, custom bool) any {
	switch v := v.(type) {
	case string:
		r.learnParts(v)
		if custom {
			return r.addresses(v, true)
		}
	case []any:
		for i := range v {
			flag, _ := v[max(i-1, 0)].(string)
			if text, ok := v[i].(string); ok && i > 0 && strings.HasPrefix(flag, "-") && !strings.HasPrefix(text, "-") &&
				(r.named.MatchString(flag) || flag == "--requirepass") {
				v[i] = r.hide("password", text)
			} else {
				v[i] = r.strip(v[i], custom)
			}
		}
	case map[string]any:
		for key := range v {
			r.stripField(v, key, custom)
		}
	}
	return v
}

func (r *Redactor) stripField(in map[string]any, key string, custom bool) {
	name, hasName := in["name"].(string)
	values, isMap := in[key].(map[string]any)
	text, isText := in[key].(string)
	_, isRevision := in["revision"] // whose data is a pod template
	switch {
	case key == "value" && hasName: // of a variable or a header
		in[key] = r.hide(name, in[key])
	case isMap && !isRevision && slices.Contains([]string{"data", "binaryData", "stringData", "env", "headers", "values"}, key):
		for k, e := range values {
			values[k] = r.hide(k, e)
		}
	case isMap && key == "annotations":
		r.stripAnnotations(values)
	case isMap && (key == "labels" || key == "matchLabels"):
	case isText && r.named.MatchString(key) && (custom || !strings.HasSuffix(key, "Key")):
		in[key] = r.hideNamed(key, text)
	default:
		in[key] = r.strip(in[key], custom)
	}
}

// hideNamed hides a field that is named like a credential. One that is named "secret" is as a rule the name of one,
// which must not be blanked everywhere.
func (r *Redactor) hideNamed(key, text string) string {
	if strings.HasSuffix(strings.ToLower(key), "secret") {
		return Hidden
	}
	return r.hide(key, text)
}

// hide learns a value if its name says that it is a credential, else those that are in it.
func (r *Redactor) hide(name string, v any) string {
	if text := fmt.Sprint(v); r.named.MatchString(name) && text != "true" && text != "false" {
		r.Learn(text)
	} else {
		r.learnParts(text)
	}
	return Hidden
}

// stripAnnotations expects manifests in them: several tools keep one there, as kubectl does.
func (r *Redactor) stripAnnotations(all map[string]any) {
	delete(all, lastApplied)
	for key, v := range all {
		text, _ := v.(string)
		var tree map[string]any
		switch {
		case r.named.MatchString(key):
			all[key] = r.hideNamed(key, text)
		case json.Unmarshal([]byte(text), &tree) == nil && tree != nil:
			stripped, _ := json.Marshal(r.strip(tree, true)) // it was JSON a moment ago
			all[key] = string(stripped)
		case len(text) > longAnnotation || strings.Contains(text, "\n"):
			all[key] = r.hide("", text)
		default:
			all[key] = r.strip(text, true)
		}
	}
}

// Object applies [Redactor.Text] to the strings of decoded JSON, in place, and returns it. Those that identify
// objects stay: a Secret may well hold the name of its database.
func (r *Redactor) Object(v any) any {
	switch v := v.(type) {
	case string:
		return r.Text(v)
	case []any:
		for i := range v {
			v[i] = r.Object(v[i])
		}
	case map[string]any:
		for key, e := range v {
			if _, isText := e.(string); !isText || !identifies(key) {
				v[key] = r.Object(e)
			}
		}
	}
	return v
}

func identifies(key string) bool {
	return slices.Contains([]string{"apiVersion", "kind", "name", "namespace", "uid", "nodeName", "peer", "workload", "pod", "container", "id"}, key)
}
