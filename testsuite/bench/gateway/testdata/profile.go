package main

import (
	"os"
	"os/signal"
	"runtime"
	"runtime/pprof"
	"syscall"
)

// init profiles the worker until SIGUSR1, then writes the profiles and exits. overlay.json adds
// this file to the worker's package.
func init() {
	check := func(err error) {
		if err != nil {
			panic(err)
		}
	}
	cpu, err := os.Create(os.Getenv("PROFILE_PREFIX") + ".cpu")
	check(err)
	mem, err := os.Create(os.Getenv("PROFILE_PREFIX") + ".mem")
	check(err)
	check(pprof.StartCPUProfile(cpu))
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGUSR1)
	go func() {
		<-stop
		pprof.StopCPUProfile()
		runtime.GC()
		check(pprof.Lookup("allocs").WriteTo(mem, 0))
		os.Exit(0)
	}()
}
