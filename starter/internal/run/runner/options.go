package runner

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/gateway/runport"
	"github.com/egressfleet/egressfleet/internal/gateway/username"
	"github.com/egressfleet/egressfleet/starter/internal/providertype"
)

// Options are the flags and arguments of "egressfleet run".
type Options struct {
	Types   providertype.Table
	Dir     string // the folder as typed; empty for the working directory
	Command Command
	// Out gets the run's progress and its summary.
	Out io.Writer

	Token        string
	User         string
	NoIntercept  bool
	NoProxy      string
	SummaryFile  string
	MissingFile  string
	MaxMissing   string
	StartTimeout time.Duration
	Timeout      time.Duration // of the command; 0 is none
	Resume       time.Duration // the age of the oldest crawl to continue; 0 is none

	// UsageErr is what is wrong with the command line, of which the other fields have the part that could be read. The
	// run fails with it, and tells its owner as after any other failure.
	UsageErr error
}

// check refuses what is wrong with the flags alone, apart from MaxMissing and NoProxy.
func (o *Options) check() error {
	name, err := username.Parse(o.User)
	if err == nil {
		err = name.CheckInterceptWord(o.User)
	}
	if err != nil {
		return fmt.Errorf("--user: %w", err)
	}
	if o.User != "" && name == (username.Name{}) { // it is not quoted, because it may be a token
		return errors.New("--user selects nothing; write pairs such as pool-NAME,session-ID, and name a token with --token")
	}
	if name.Intercept && o.NoIntercept {
		return fmt.Errorf("--user: %s contradicts --no-intercept; remove one of them", username.InterceptWord)
	}
	if o.StartTimeout <= 0 {
		return fmt.Errorf("--start-timeout: %s is not positive; give a duration such as 15m", o.StartTimeout)
	}
	if o.Timeout < 0 {
		return fmt.Errorf("--timeout: %s is negative; give a duration such as 4h, or 0 for none", o.Timeout)
	}
	if o.Resume < 0 {
		return fmt.Errorf("--resume: %s is negative; give a duration such as 12h", o.Resume)
	}
	if o.Resume > 0 && o.NoIntercept {
		return errors.New("--resume cannot save the answers that --no-intercept hides; remove one of them")
	}
	return nil
}

// checkToken keeps a mistyped name from costing a start of the fleet. If the folder's files cannot be read, the fleet
// may still work with their last good versions, and the gateway decides.
func (o *Options) checkToken(tokensFile string) error {
	if o.Token == "" {
		return nil
	}
	tokens, err := access.Open(tokensFile, nil, nil)
	if err != nil {
		return nil
	}
	_, err = runport.FindToken(tokens, o.Token)
	return err
}

// mayRotate is runsummary.Crawl.MayRotate. A sticky id keeps its exit either way.
func (o *Options) mayRotate() bool {
	name, _ := username.Parse(o.User) // check reports the error
	return !o.NoIntercept && !name.Intercept && name.Session == ""
}
