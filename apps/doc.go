// Package apps holds what turns users' applications into API objects. Most of it runs outside the daemon, as a client.
//
// apps/compose runs Compose projects: load reads the files, survey asks the peers, translate makes objects, and deploy
// writes them and waits. apps/delivery follows a Source: fetch gets a revision, render makes objects, apply writes them,
// and plan decides which step is next. apps/prefetch pulls images before an update, and apps/imageupdate follows tags.
// apps/dockerapi serves Docker's API from the same objects.
//
// Start with apps/compose/translate, or apps/delivery/plan.
package apps
