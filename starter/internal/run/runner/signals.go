package runner

import (
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/egressfleet/egressfleet/starter/internal/run/process"
)

// This file decides which of the command's processes get a signal, and when. Each must get it once, because Scrapy
// takes a second one as an order to stop uncleanly.
//
// With a terminal, the command stays in this process group, so that it can read the terminal and Ctrl-Z stops both. The
// terminal then sends Ctrl-C to the whole group, and it is passed on only to the processes that have left that, as
// timeout does. Without a terminal, a signal may have been sent to this process or to its group. So the command gets a
// group of its own, and the signal is passed on either way. SIGTERM may also have been sent to every process, which
// witness.go finds out.
//
// Two kinds of process are spared at first, because the crawler needs them to finish:
//
//   - One that another program has put into a session of its own, such as the browser of Puppeteer. It gets SIGTERM if
//     it is left when the others are gone, and so does a process that has ignored the signal.
//   - One that reads the output of another, such as gzip in a pipeline. It usually ends with its input. But it may be
//     the crawler itself, reading a list of URLs, so it gets the signal a little after its input has ended.

// drainTime is how long a process has to end by itself after its input.
const drainTime = 3 * time.Second

// signaller passes signals on to the processes of a command.
type signaller struct {
	command     int // its PID
	family      *process.Family
	hasOwnGroup bool

	hasAsked bool // any process for an end
	// asked has the processes that have got a signal which asks for an end, and were not ignoring it.
	asked   map[process.ID]bool
	readers map[process.ID]*sparedReader
}

type sparedReader struct {
	signal       syscall.Signal
	inputEndedAt time.Time
}

// order is a signal to pass on.
type order struct {
	signal  syscall.Signal
	reached reach // the processes that have got it already
	// isOwn is set if the run itself sends the signal, as after --timeout. A process that is already ending is spared.
	isOwn bool
}

func asksForEnd(signal syscall.Signal) bool {
	return signal == syscall.SIGINT || signal == syscall.SIGTERM || signal == syscall.SIGHUP
}

func (s *signaller) send(o order) {
	group := syscall.Getpgrp()
	if s.hasOwnGroup {
		group = s.command
	}
	members := s.family.Members() // before the signal, which may cut the ties between them
	if len(members) == 0 {
		s.sendBlindly(o)
		return
	}
	if o.reached == reachedAll {
		s.noteAll(members, o.signal)
		return
	}

	var inGroup, apart []process.Process
	sparesSome := false
	for _, p := range members {
		hasGotIt := p.Group == group && s.hasReachedCommand(o)
		switch {
		case hasGotIt:
			s.note(p, o.signal)
		case p.Group != group && !s.leadsJob(p, members):
		case o.isOwn && s.asked[p.ID]:
			sparesSome = true
		case asksForEnd(o.signal) && p.ReadsFromOneOf(members):
			s.readers[p.ID] = &sparedReader{signal: o.signal}
			sparesSome = true
		case p.Group == group:
			inGroup = append(inGroup, p)
		default:
			apart = append(apart, p)
		}
	}
	// A signal for the group also reaches a process that has started since the listing.
	toWholeGroup := s.hasOwnGroup && !sparesSome
	if toWholeGroup {
		_ = syscall.Kill(-group, o.signal)
	}
	for _, p := range inGroup {
		if !toWholeGroup {
			_ = syscall.Kill(p.PID, o.signal)
		}
		s.note(p, o.signal)
	}
	for _, p := range apart {
		s.sendTo(p, o.signal)
	}
}

// hasReachedCommand reports whether the command's process group has got a signal from its sender.
func (s *signaller) hasReachedCommand(o order) bool {
	sharesGroup := !s.hasOwnGroup
	return o.reached == reachedAll || (o.reached == reachedGroup && sharesGroup)
}

// sendBlindly is for a system whose processes cannot be listed.
func (s *signaller) sendBlindly(o order) {
	target := s.command
	if s.hasOwnGroup {
		target = -target
	}
	isSecond := o.isOwn && s.hasAsked
	if !s.hasReachedCommand(o) && !isSecond {
		_ = syscall.Kill(target, o.signal)
	}
	s.hasAsked = s.hasAsked || asksForEnd(o.signal)
}

// leadsJob reports whether p, which is outside the command's group, must be told by this process. It then tells the
// rest of its own group, as timeout does.
func (s *signaller) leadsJob(p process.Process, members []process.Process) bool {
	if p.PID != p.Group {
		return false
	}
	session, _ := unix.Getsid(0)
	if p.Session == session || p.PID == s.command {
		return true
	}
	// These programs only wait for their child.
	passive := []string{"sh", "bash", "dash", "ksh", "zsh", "setsid"}
	return slices.ContainsFunc(members, func(parent process.Process) bool {
		return parent.PID == p.Parent && slices.Contains(passive, parent.Name)
	})
}

func (s *signaller) sendTo(p process.Process, signal syscall.Signal) {
	_ = syscall.Kill(p.PID, signal)
	s.note(p, signal)
}

func (s *signaller) note(p process.Process, signal syscall.Signal) {
	if asksForEnd(signal) && !p.Ignores(signal) {
		s.asked[p.ID] = true
	}
}

func (s *signaller) noteAll(members []process.Process, signal syscall.Signal) {
	for _, p := range members {
		s.note(p, signal)
	}
}

// review signals the spared processes whose time has come, and returns all that are still running.
func (s *signaller) review(hasCommandExited bool) []process.Process {
	members := slices.DeleteFunc(s.family.Members(), func(p process.Process) bool {
		return syscall.Kill(p.PID, 0) != nil // it is another user's, so nothing here could end it
	})
	for _, p := range members {
		reader := s.readers[p.ID]
		switch {
		case reader == nil, p.ReadsFromOneOf(members):
		case reader.inputEndedAt.IsZero():
			reader.inputEndedAt = time.Now()
		case time.Since(reader.inputEndedAt) >= drainTime:
			delete(s.readers, p.ID)
			s.sendTo(p, reader.signal)
		}
	}

	isFinishing := func(p process.Process) bool {
		isDraining := s.readers[p.ID] != nil && !s.readers[p.ID].inputEndedAt.IsZero()
		return s.asked[p.ID] || isDraining
	}
	if !hasCommandExited || slices.ContainsFunc(members, isFinishing) {
		return members
	}
	for _, p := range members {
		if s.readers[p.ID] == nil {
			_ = syscall.Kill(p.PID, syscall.SIGTERM)
			s.asked[p.ID] = true
		}
	}
	return members
}

func (s *signaller) kill() {
	members := s.family.Members()
	if len(members) == 0 || s.hasOwnGroup {
		s.sendBlindly(order{signal: syscall.SIGKILL})
	}
	for _, p := range members {
		_ = syscall.Kill(p.PID, syscall.SIGKILL)
	}
}
