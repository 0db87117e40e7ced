// Package translate turns a Compose project into ordinary objects of the API. It is a pure function of the project and
// of what is known of the site: it asks no cluster, and reads files only through the site. What it cannot keep, it
// reports by service and key. docs/reference/compose.md says what becomes of each key.
package translate
