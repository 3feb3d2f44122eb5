// Package runlink is the protocol between "egressfleet run" and the gateway of a fleet folder.
//
// A run owns the loopback port that its command uses as a proxy. It lends the listening socket to the worker, whose
// gateway accepts on it. No request passes through the run's own process, and while no worker accepts, as during a
// restart, the kernel queues new connections.
//
// The worker listens on a Unix socket in the folder's state directory, which only the owner can enter. The two
// processes exchange lines of JSON:
//
//	run → worker   Hello, with the listening socket
//	worker → run   Attached; or Refused, which ends the link
//	worker → run   Waiting, any number of times, and then Ready or Refused
//	worker → run   Counted, whenever there has been traffic
//	worker → run   Overloaded, if the command sends a site more at once than fits its timeout
//	worker → run   NoExit, again and again while the command's requests find no working exit
//	worker → run   OfHistory, if it cannot write to the run's history, or sets a site's answers aside
//	worker → run   Holding, whenever it has let requests wait for a site's long pause
//	run → worker   its progress, when the command starts, when the figures change, and on every new link
//	run → worker   a WindDown, each time that the command is asked to end
//	worker → run   Released, if it is stopping or being replaced; the run opens a second link, to its successor
//	run → worker   closes its sending side, or dies; the gateway cuts the run's connections
//	worker → run   Ended, after the last Counted
//
// The progress is a v1.Run, which the worker shows in its status until the link ends. It comes from the run, because
// only the run has the requests of all workers, and knows which pages a retry has got. Each report replaces the last.
//
// The two may be of different releases. So each ignores the kinds and fields that it does not know, and none may change
// its meaning. A run refuses a worker with a lower Protocol.
package runlink
