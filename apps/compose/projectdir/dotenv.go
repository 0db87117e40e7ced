package projectdir

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// dotEnv is stored with only the variables that the project uses, so it is edited by variable and not as a whole.
const dotEnv = ".env"

// assignment matches a variable of a .env file: its name, and its value with the quotes.
var assignment = regexp.MustCompile(`(?m)^[ \t]*(?:export[ \t]+)?([\w.-]+)[ \t]*[=:][ \t]*` +
	`("(?:[^"\\]|\\(?s:.))*"|'[^']*'|.*?)(?:[ \t]+#.*|[ \t\r]*)$\n?`)

// variable is the last assignment to a name. The offsets are those of its lines, and of its value.
type variable struct {
	set                        bool
	written                    string
	start, end, value, valueTo int
}

func variablesOf(text string) (names []string, all map[string]variable) {
	all = map[string]variable{}
	for _, at := range assignment.FindAllStringSubmatchIndex(text, -1) {
		name := text[at[2]:at[3]]
		names, all[name] = append(names, name), variable{true, text[at[4]:at[5]], at[0], at[1], at[4], at[5]}
	}
	return names, all
}

// equal compares values whatever their quotes are. It expands no variable, so it may miss that two are equal.
func (v variable) equal(other variable) bool { return v.set == other.set && v.plain() == other.plain() }

func (v variable) plain() string {
	n := len(v.written)
	if n >= 2 && v.written[0] == '\'' && v.written[n-1] == '\'' {
		return strings.ReplaceAll(v.written[1:n-1], "$", "$$")
	} else if n >= 2 && v.written[0] == '"' && v.written[n-1] == '"' {
		return strings.NewReplacer(`\\`, `\`, `\"`, `"`, `\n`, "\n").Replace(v.written[1 : n-1])
	}
	return v.written
}

// editVariables makes the changes from before to after in a .env file, and keeps its other variables and its comments.
// It fails if the file has a third value for a variable that changes.
func editVariables(file, before, after string) (string, error) {
	oldNames, old := variablesOf(before)
	newNames, wanted := variablesOf(after)
	for _, name := range slices.Concat(newNames, oldNames) {
		_, present := variablesOf(file)
		switch has, want := present[name], wanted[name]; {
		case old[name].equal(want), has.equal(want):
		case !has.equal(old[name]):
			return "", fmt.Errorf("its %s does not give %s the value that the console had", dotEnv, name)
		case !want.set:
			file = file[:has.start] + file[has.end:]
		case has.set:
			file = file[:has.value] + want.written + file[has.valueTo:]
		case file != "" && !strings.HasSuffix(file, "\n"):
			file += "\n" + name + "=" + want.written + "\n"
		default:
			file += name + "=" + want.written + "\n"
		}
	}
	return file, nil
}
