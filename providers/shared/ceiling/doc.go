// Package ceiling enforces the setting maxInstances of a provider.
//
// A listing alone cannot tell whether there is room. Two creates that overlap would both see the same free place, and a
// backend may take a minute to list an instance that it has accepted. So a Ledger has a slot for every UID that may
// have an instance (slots.go). Create takes one before it calls the backend, and listings add those of instances that
// others have made (limit.go).
//
// # Invariants
//
//   - A slot is stored before its create is sent, so a worker that is killed leaves it to its successor. A Ledger that
//     cannot know its predecessor's slots gives out none until those creates would be listed (NewLedger).
//   - Only a listing frees a slot, and only one that began after the instance would have shown in it. An instance that
//     is being deleted is still listed, and so still counts.
//   - An instance that a proxy has counts even if no listing shows it, until Get misses it (held.go).
//   - A UID that has a slot is never refused, because its Create may be a repeat that only asks for the ID.
//   - No slot is given out until one listing has covered every location that the settings allow. After that, an outage
//     of one location does not stop creates in the others.
//
// Workers that do not share a Ledger's file see each other's instances only in listings. Each keeps to the ceiling by
// what it knows, so n of them can reach n times the ceiling if they all fill it at the same moment.
package ceiling
