package cli

import (
	"bufio"
	"context"
	"fmt"
	"strings"

	"github.com/egressfleet/egressfleet/starter/internal/terminal"
)

// confirm asks a question whose default answer is no.
func (a *app) confirm(ctx context.Context, question string) bool {
	_, _ = fmt.Fprintf(a.Err, "%s [y/N] ", terminal.Clean(question))
	answer := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(a.In).ReadString('\n')
		answer <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case <-ctx.Done():
		return false
	case text := <-answer:
		return text == "y" || text == "yes"
	}
}
