package alert

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/rundigitalplatform/rookery/admin/alert/notify"
	"github.com/rundigitalplatform/rookery/admin/alert/plan"
)

const (
	settingsKey   = "alerts.yaml"
	fromConfigMap = "the ConfigMap " + notify.Namespace + "/" + notify.Name
	fromFile      = "the alerts-file"
)

// Objects are the ConfigMap and the Secret that are named [notify.Name], as this peer has them.
type Objects struct {
	ConfigMap map[string]string // nil: there is none
	Secret    notify.Secret
	// ConfigMapUnread and SecretUnread say that it is not known whether there is one.
	ConfigMapUnread, SecretUnread bool
}

// settings are those in force.
type settings struct {
	current *notify.Settings // nil: none
	secret  notify.Secret
	source  string
	err     error // what is wrong with them
}

func (s settings) rules() plan.Rules {
	if s.current == nil {
		return plan.Rules{}
	}
	return s.current.Rules()
}

// Configure takes the objects, at the start and whenever they change. Nothing is sent before. The ConfigMap wins
// over [Config.Own]. While it is not valid, the settings before it stay in force, so that the mistake can be told.
func (a *Alerter) Configure(o Objects) {
	defer a.Changed()
	parsed, err := parseConfigMap(o.ConfigMap)
	a.mu.Lock()
	defer a.mu.Unlock()
	next := settings{secret: o.Secret}
	switch {
	case parsed != nil:
		next.current, next.source = parsed, fromConfigMap
	case err != nil && a.settings.current != nil:
		next.current, next.source = a.settings.current, a.settings.source
	case a.cfg.Own != nil:
		next.current, next.source = a.cfg.Own, fromFile
	}
	var lacks error
	if next.current != nil {
		lacks = next.current.Check(o.Secret)
	}
	if o.ConfigMapUnread && o.ConfigMap == nil || o.SecretUnread && o.Secret == nil && lacks != nil {
		lacks = fmt.Errorf("%s cannot read the ConfigMap or the Secret %s/%s; its log says why", a.cfg.Self, notify.Namespace, notify.Name)
	}
	next.err = cmp.Or(err, lacks)
	a.settings = next
	a.machine.Retry()
}

// Check says why the data of a ConfigMap are no valid settings; nil also for every ConfigMap but that of alerts.
func Check(namespace, name string, data map[string]string) error {
	if namespace != notify.Namespace || name != notify.Name {
		return nil
	}
	_, err := parseConfigMap(data)
	return err
}

func parseConfigMap(data map[string]string) (*notify.Settings, error) {
	if data == nil {
		return nil, nil
	}
	text, has := data[settingsKey]
	if !has || len(data) > 1 {
		return nil, fmt.Errorf("%s needs the one key %s, and has %q", fromConfigMap, settingsKey, slices.Sorted(maps.Keys(data)))
	}
	parsed, err := notify.Parse([]byte(text), nil)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", fromConfigMap, err)
	}
	return parsed, nil
}

func (a *Alerter) inForce() settings {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.settings
}
