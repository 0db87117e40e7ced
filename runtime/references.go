package runtime

import "strings"

// Resolved returns the options with the references that [ExecOptions.ReferencePrefix] describes replaced. env is the
// container's environment, as NAME=VALUE. It is for implementations of [Runtime].
func (o ExecOptions) Resolved(env []string) ExecOptions {
	if o.ReferencePrefix == "" {
		return o
	}
	values := map[string]string{}
	for _, variable := range env {
		if name, value, _ := strings.Cut(variable, "="); strings.HasPrefix(name, o.ReferencePrefix) {
			values["$("+name+")"] = value
		}
	}
	resolve := func(word string) string {
		if value, found := values[word]; found {
			return value
		}
		return word
	}
	command, own := o.Command, o.Env
	o.Command, o.Env = nil, nil
	for _, word := range command {
		o.Command = append(o.Command, resolve(word))
	}
	for _, variable := range own {
		name, value, _ := strings.Cut(variable, "=")
		o.Env = append(o.Env, name+"="+resolve(value))
	}
	return o
}
