package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/starter/internal/doctor"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
)

const doctorHelp = `Check a fleet folder, whether or not its fleet is running: the files and secrets, this machine, and
what each backend tells of credentials, permissions, region, machine type, image and quota. Each
problem comes with its fix, and doctor exits with 1 if a check failed. It creates nothing. It also
shows the most that a month can cost under maxInstances and the budgets.

With --create, doctor shows the price and asks. On each provider of pool.yaml it then creates one
instance, sends a request through it, deletes it and verifies that nothing remains. It also deletes
the instance after Ctrl-C; after a kill, the next doctor or down does. The results go to
` + doctor.ReportFile + `, which holds no secrets. With --keep, an instance whose proxy does not come
up stays until the next doctor or down, and doctor says how to read its cloud-init log.`

func (a *app) doctorCommand() *cobra.Command {
	var yes bool
	opts := doctor.Options{
		Types:    a.Types,
		Progress: func(text string) { a.setProgress("%s", text) },
		OnStep:   a.printStep,
	}
	cmd := &cobra.Command{
		Use: "doctor [DIR]", Short: "Check a fleet folder and its providers", Long: doctorHelp,
		Example: "  egressfleet doctor\n  egressfleet doctor --create", Args: between(0, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if opts.Keep && !opts.Create {
				return usagef("%s: --keep needs --create", cmd.CommandPath())
			}
			if yes && !opts.Create {
				return usagef("%s: --yes needs --create", cmd.CommandPath())
			}
			if err := folder.Enter(folderArg(args)); err != nil {
				return usagef("%s: %w", cmd.CommandPath(), err)
			}

			d := doctor.New(opts)
			defer d.Close()
			err := a.runDoctor(cmd.Context(), d, opts.Create, yes)
			if errors.Is(err, doctor.ErrUnknownProvider) || errors.Is(err, errNoTerminal) {
				return usagef("%s: %w", cmd.CommandPath(), err)
			}
			return err
		},
	}

	cmd.Flags().BoolVar(&opts.Create, "create", false, "also create, use and delete one instance on each provider")
	cmd.Flags().BoolVar(&opts.Keep, "keep", false, "keep an instance whose proxy fails, until the next doctor or down")
	cmd.Flags().BoolVar(&opts.Notify, "notify", false, "also send a test to notify.url and notify.heartbeat")
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask")
	cmd.Flags().StringArrayVar(&opts.Providers, "provider", nil, "contact only this provider of pool.yaml; repeatable")
	return cmd
}

var errNoTerminal = errors.New("--create needs a terminal to ask on, or --yes; nothing was created")

func (a *app) runDoctor(ctx context.Context, d *doctor.Doctor, create, yes bool) error {
	cleanup, stopWatching := untilSecondInterrupt(ctx)
	defer stopWatching()

	stopProgress := a.startProgress("checking")
	err := d.Check(ctx)
	stopProgress()
	if errors.Is(err, doctor.ErrUnknownProvider) {
		return err
	}
	if err != nil {
		return fmt.Errorf("doctor: %w", err)
	}

	if a.isTableOutput() {
		var text strings.Builder
		for _, f := range d.Report().Findings {
			notef(&text, "%s", f)
		}
		if err := a.print(text.String()); err != nil {
			return err
		}
	}

	if create {
		err = a.createTestInstances(ctx, cleanup, d, yes)
	}

	report := d.Report()
	failures := report.Count(providers.FindingFailed)
	summary := fmt.Sprintf("%d ok, %d unknown, %d with a warning, %d failed\n",
		report.Count(providers.FindingOK), report.Count(providers.FindingUnknown),
		report.Count(providers.FindingWarning), failures)
	if printErr := a.printResult(report, summary); err == nil {
		err = printErr
	}
	if err == nil && failures > 0 {
		return errors.New("doctor: not every check passed")
	}
	return err
}

func (a *app) createTestInstances(ctx, cleanup context.Context, d *doctor.Doctor, yes bool) error {
	offer, err := d.Offer()
	if err != nil {
		a.writeDoctorReport(d)
		return fmt.Errorf("doctor: nothing was created: %w", err)
	}
	_, _ = fmt.Fprint(a.Err, "\n"+offer)
	if !yes && (a.Interactive == nil || !a.Interactive()) {
		return errNoTerminal
	}
	if !yes && !a.confirm(ctx, "Go ahead?") {
		return codedError{errors.New("doctor: nothing was created"), max(exitFailure, exitCodeOf(ctx.Err()))}
	}
	stopProgress := a.startProgress("creating")
	stopNotice := context.AfterFunc(ctx, func() { a.warn("deleting the test instance; a second Ctrl-C leaves it") })
	err = d.Create(ctx, cleanup)
	stopNotice()
	stopProgress()
	if len(d.Report().Tests) > 0 { // otherwise the file may be that of another doctor
		a.writeDoctorReport(d)
	}
	if err != nil {
		return fmt.Errorf("doctor: %w", err)
	}
	return nil
}

func (a *app) writeDoctorReport(d *doctor.Doctor) {
	if err := d.WriteReport(); err != nil {
		a.warn("warning: the report was not saved: %v", err)
		return
	}
	a.warn("wrote %s, which holds no secrets; attach it if you report a bug", doctor.ReportFile)
}

// printStep ignores errors, because a closed output must not keep an instance from being deleted.
func (a *app) printStep(provider string, s doctor.Step) {
	s.Subject += fmt.Sprintf(" (%.1fs)", s.Seconds)
	var text strings.Builder
	notef(&text, "%s", doctor.Finding{Provider: provider, Finding: s.Finding})
	if a.isTableOutput() {
		_ = a.print(text.String())
	} else {
		a.progress.clearAndRun(func() { _, _ = fmt.Fprint(a.Err, text.String()) })
	}
	a.setProgress("") // restarts the clock
}

// untilSecondInterrupt returns a context that outlives ctx until the second SIGINT or SIGTERM. Until
// stop, a closed pipe does not kill the process either.
func untilSecondInterrupt(ctx context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	const signalsToGiveUp = 2
	interrupts, brokenPipes := make(chan os.Signal, signalsToGiveUp), make(chan os.Signal, 1)
	signal.Notify(interrupts, os.Interrupt, syscall.SIGTERM)
	signal.Notify(brokenPipes, syscall.SIGPIPE)
	go func() {
		defer cancel()
		for range signalsToGiveUp {
			select {
			case <-interrupts:
			case <-ctx.Done():
			}
		}
	}()
	return ctx, func() {
		cancel()
		signal.Stop(interrupts)
		signal.Stop(brokenPipes)
	}
}
