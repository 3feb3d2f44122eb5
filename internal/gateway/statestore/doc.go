// Package statestore keeps a gateway's state in a directory, across restarts and kills.
//
// Each Part has one file, NAME.json, which is replaced atomically. One process at a time owns these files, by a lock.
//
// A gateway that stops goes on serving its open connections, and its successor must not wait for those. So it saves
// its state and gives up the lock first (Store.Release). What it counts and learns afterwards goes into late files,
// NAME.TIME-PID.late. Whichever process owns the directory, then or later, adds each of them to its own state and
// removes it.
//
// A late file is removed before the state that includes it is saved. A kill in between loses it, which is no more than
// a kill loses anyway. The other order would count its traffic twice.
//
// A Keeper has files of the same names and format, but its own rules for those that are late or damaged.
package statestore
