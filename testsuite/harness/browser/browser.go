// Package browser drives a headless Chromium in tests.
package browser

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

// Options configure a browser window.
type Options struct {
	Dark          bool
	NoScripts     bool
	Width, Height int64 // default 1440 by 900
}

const (
	width, height = 1440, 900
	// sessionTimeout limits the lifetime of a browser, so that a wait that never ends fails its test. On a busy
	// machine, a test that visits every page takes over a minute.
	sessionTimeout = 3 * time.Minute
	// maxTabs is the number of Tab presses after which an element counts as unreachable.
	maxTabs      = 300
	pollInterval = 50 * time.Millisecond
)

var errorTypes = []chromedp.ConsoleType{chromedp.ConsoleError, chromedp.ConsoleWarning, chromedp.ConsoleException}

// Window is a browser with a single tab.
type Window struct {
	ctx context.Context //nolint:containedctx // chromedp keeps the browser in it

	mu            sync.Mutex
	consoleErrors []string
}

// Open starts a browser. The caller must call closeBrowser.
func Open(ctx context.Context, o Options) (w *Window, closeBrowser func(), err error) {
	path, err := findChromium()
	if err != nil {
		return nil, nil, err
	}
	if o.Width == 0 {
		o.Width, o.Height = width, height
	}
	options := append(slices.Clone(chromedp.DefaultExecAllocatorOptions[:]),
		chromedp.ExecPath(path), chromedp.NoSandbox, chromedp.WindowSize(int(o.Width), int(o.Height)),
		chromedp.Flag("force-color-profile", "srgb"), chromedp.Flag("hide-scrollbars", true),
		chromedp.Flag("disable-dev-shm-usage", true),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost"),
	)
	ctx, cancel := context.WithTimeout(ctx, sessionTimeout)
	ctx, cancelAllocator := chromedp.NewExecAllocator(ctx, options...)
	ctx, cancelContext := chromedp.NewContext(ctx)
	closeBrowser = func() { cancelContext(); cancelAllocator(); cancel() }
	w = &Window{ctx: ctx}
	if err := w.prepare(o); err != nil {
		closeBrowser()
		return nil, nil, fmt.Errorf("starting %s: %w", path, err)
	}
	return w, closeBrowser, nil
}

func findChromium() (string, error) {
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if path, err := exec.LookPath(name); err == nil {
			return path, nil
		}
	}
	return "", errors.New("chromium is not installed; on Debian: apt-get install -y --no-install-recommends chromium")
}

func (w *Window) prepare(o Options) error {
	scheme := "light"
	if o.Dark {
		scheme = "dark"
	}
	_, err := chromedp.Call(w.ctx, emulation.SetDeviceMetricsOverride, emulation.SetDeviceMetricsOverrideParams{
		Width: o.Width, Height: o.Height, DeviceScaleFactor: 1,
	})
	if err != nil {
		return err
	}
	_, err = chromedp.Call(w.ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
		Features: []*emulation.MediaFeature{
			{Name: "prefers-color-scheme", Value: scheme}, {Name: "prefers-reduced-motion", Value: "reduce"},
		},
	})
	if err != nil {
		return err
	}
	console := chromedp.Console(w.ctx)
	go func() {
		for message, err := range console {
			if err != nil {
				return
			}
			if slices.Contains(errorTypes, message.Type) {
				w.recordError(fmt.Sprintf("%s: %s (%s)", message.Type, message.Text, message.URL))
			}
		}
	}()
	_, err = chromedp.Call(w.ctx, emulation.SetScriptExecutionDisabled,
		emulation.SetScriptExecutionDisabledParams{Value: o.NoScripts})
	return err
}

func (w *Window) recordError(text string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.consoleErrors = append(w.consoleErrors, text)
}

// ConsoleErrors returns the errors, warnings and exceptions logged to the console so far.
func (w *Window) ConsoleErrors() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.consoleErrors)
}

// Navigate opens a URL and waits for it to load.
func (w *Window) Navigate(address string) error {
	return chromedp.Do(w.ctx, chromedp.Navigate(address))
}

// Eval evaluates a JavaScript expression.
func Eval[T any](w *Window, expression string) (T, error) {
	return chromedp.Run(w.ctx, chromedp.Evaluate[T](expression))
}

// WaitFor polls until a JavaScript expression is true on a page that has finished loading. The browser
// shows a page while it parses it, so a heading can be there before the table that the test reads next.
func (w *Window) WaitFor(expression string) error {
	loadedAndTrue := "document.readyState === 'complete' && (" + expression + ")"
	for {
		if ok, err := Eval[bool](w, loadedAndTrue); err == nil && ok {
			return nil
		}
		select {
		case <-w.ctx.Done():
			text, _ := chromedp.Run(context.WithoutCancel(w.ctx), chromedp.Evaluate[string]("document.body.innerText"))
			return fmt.Errorf("waiting for %s: %w; page text: %s", expression, w.ctx.Err(), text)
		case <-time.After(pollInterval): // Eval fails during navigation, so errors are retried too
		}
	}
}

// TabTo presses Tab until an element matching selector has the focus.
func (w *Window) TabTo(selector string) error {
	for range maxTabs {
		if focused, err := Eval[bool](w, fmt.Sprintf("document.activeElement.matches(%q)", selector)); err != nil || focused {
			return err
		}
		if err := w.Press(kb.Tab); err != nil {
			return err
		}
	}
	return fmt.Errorf("%s cannot be reached by the keyboard", selector)
}

// Press sends key events.
func (w *Window) Press(keys string) error { return chromedp.Do(w.ctx, chromedp.KeyEvent(keys)) }

// Click moves the mouse to an element, and clicks it.
func (w *Window) Click(selector string) error { return chromedp.Do(w.ctx, chromedp.Click(selector)) }

// Point is a position in the viewport.
type Point struct{ X, Y float64 }

// Locate scrolls an element into view, and returns its centre.
func (w *Window) Locate(selector string) (Point, error) {
	return Eval[Point](w, fmt.Sprintf(`{
		const element = document.querySelector(%q);
		element.scrollIntoView({block: "center"});
		const box = element.getBoundingClientRect();
		({X: box.x + box.width / 2, Y: box.y + box.height / 2})
	}`, selector))
}

// ClickAt clicks whatever is at p. The count is 1 for the first click of a double click, and 2 for the second.
func (w *Window) ClickAt(p Point, count int) error {
	return chromedp.Do(w.ctx, chromedp.MouseClickXY(p.X, p.Y, chromedp.ClickCount(count)))
}

// Screenshot saves the viewport, or the full page, as name.png in dir.
func (w *Window) Screenshot(dir, name string, fullPage bool) error {
	capture := chromedp.CaptureScreenshot()
	if fullPage {
		const quality = 100
		capture = chromedp.FullScreenshot(quality)
	}
	png, err := chromedp.Run(w.ctx, capture)
	if err != nil {
		return err
	}
	const dirMode, fileMode = 0o755, 0o644
	if err := os.MkdirAll(dir, dirMode); err != nil { //nolint:gosec // screenshots are no secret
		return err
	}
	return os.WriteFile(filepath.Join(dir, name+".png"), png, fileMode) //nolint:gosec // as above
}
