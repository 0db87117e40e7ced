package notify

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestMistakesAreNamedWithoutValues(t *testing.T) {
	hook := func(keys string) string { return "receivers: [{name: a, webhook: {" + keys + "}}]" }
	mail := func(keys string) string {
		return "receivers: [{name: a, mail: {from: a@example.com, to: [b@example.com], " + keys + "}}]"
	}
	const url = "url: 'https://example.com/hunter2'"
	for text, want := range map[string]string{
		"":                                    "neither receivers nor a heartbeat",
		"recievers: []":                       `unknown key "recievers"; did you mean "receivers"?`,
		"Site: a":                             `did you mean "site"?`,
		"site: a\nsite: b":                    `line 2: key "site" already set`,
		"site: 'hunter2":                      "not valid YAML",
		"site: *hunter2":                      "not valid YAML",
		"site: a\r\n---\r\nheartbeat: {}\r\n": "several YAML documents",
		"# a\n---\nsite: a\n---\n":            "neither receivers nor a heartbeat",
		"receivers: [{name: a, ntfy: {url: 'https://ntfy.sh/'}}]": "end with the topic",
		mail("server: 'example.com:25', tls: false"):              "there are starttls, tls and none",
		"site:":                                 "site has no value",
		"hunter2":                               "has to be keys with values",
		"receivers: {name: a}":                  "receivers has to be a list",
		"receivers: [{name: a}]":                "exactly one of webhook, ntfy, mail",
		"receivers: [{name: A b}]":              "needs a name",
		"receivers: [{name: a, severity: low}]": "there are warning and critical",
		"receivers: [{name: a, ntfy: {" + url + "}}, {name: a}]": "two receivers are named a",
		hook("uri: hunter2"):                                              `receivers[0].webhook: unknown key "uri"; did you mean "url"?`,
		hook("url: example.com/hunter2"):                                  "url has to be an address",
		hook("url: {secret: a}"):                                          `did you mean "secretKey"?`,
		hook("url: {}"):                                                   "a value is text",
		hook("url: {file: /hook}"):                                        "only a peer's alerts-file may name files",
		hook(url + ", token: hunter2"):                                    "token is a credential",
		hook(url + ", token: 12345"):                                      "token has to be text",
		hook(url + ", ca: hunter2"):                                       "ca has no certificate",
		hook(url + `, headers: {A: "hunter2\nB: c"}`):                     "not valid in HTTP",
		"heartbeat: {" + url + ", interval: 5}":                           `interval: "5" is not a duration`,
		"heartbeat: {" + url + ", method: PUT}":                           "there are GET and POST",
		mail("server: example.com"):                                       "a host and a port",
		mail("server: 'example.com:25', tls: ssl"):                        "there are starttls, tls and none",
		mail("server: 'example.com:25', username: me"):                    "go together",
		mail("server: 'example.com:25', username: me, password: hunter2"): "password is a credential",
		mail("server: 'example.com:25', tls: none, username: me, password: {secretKey: p}"): "not sent without encryption",

		"receivers: [{name: a, discord: {" + url + "}}]":                      "url is a credential",
		"receivers: [{name: a, discord: {}, gotify: {}}]":                     "exactly one of",
		"receivers: [{name: a, telegram: {chat: a}}]":                         "url has to be that of the Bot API",
		"receivers: [{name: a, matrix: {token: {secretKey: t}, room: '#a'}}]": "the room's ID",
		hook(url) + "\nconsole: https://me:hunter2@example.com":               "without a user",
	} {
		if _, err := Parse([]byte(text), nil); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s\n got %v\nwant %s", text, err, want)
		}
	}
}

func TestTheManualsSettingsAreValid(t *testing.T) {
	page, err := os.ReadFile("../../../docs/guides/alerts.md")
	if err != nil {
		t.Fatal(err)
	}
	examples := regexp.MustCompile("(?s)```yaml[^\n]*\n(.*?)```").FindAllSubmatch(page, -1)
	if len(examples) == 0 {
		t.Fatal("it has no examples")
	}
	for _, example := range examples {
		if _, err := Parse(example[1], func(string) ([]byte, error) { return []byte("text\n"), nil }); err != nil {
			t.Errorf("%v in\n%s", err, example[1])
		}
	}
}
