package codec

import (
	"context"

	"go.temporal.io/api/common/v1"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/converter"
	"go.temporal.io/sdk/temporal"
	"go.temporal.io/sdk/workflow"
)

// Secure configures a Temporal client to encrypt payloads and failure messages. With an empty
// ring it writes plaintext, and encrypted payloads block a workflow instead of failing it.
func (r *Ring) Secure(options *client.Options) {
	options.DataConverter = r.DataConverter()
	options.FailureConverter = r.FailureConverter()
}

// DataConverter returns the default converter wrapped with the ring.
func (r *Ring) DataConverter() converter.DataConverter {
	return dataConverter{converter.NewCodecDataConverter(converter.GetDefaultDataConverter(), r), r}
}

// FailureConverter returns the default converter. With keys it encrypts messages and stack
// traces; the failure type, which is the error class, stays readable.
func (r *Ring) FailureConverter() converter.FailureConverter {
	return temporal.NewDefaultFailureConverter(temporal.DefaultFailureConverterOptions{
		DataConverter: r.DataConverter(), EncodeCommonAttributes: r.HasKeys(),
	})
}

// dataConverter fails the workflow task if a workflow cannot decrypt a payload. Returning an
// error is not enough, because the SDK drops signals that do not decode, including delete
// requests.
type dataConverter struct {
	converter.DataConverter
	codec converter.PayloadCodec
}

var (
	_ workflow.ContextAware                           = dataConverter{}
	_ converter.PayloadCodecProvider                  = dataConverter{}
	_ converter.DataConverterWithSerializationContext = dataConverter{}
)

// WithWorkflowContext is called by the SDK for everything that a workflow decodes.
func (c dataConverter) WithWorkflowContext(workflow.Context) converter.DataConverter {
	return workflowConverter{c}
}

// WithContext returns c, because activities and clients can handle ordinary errors.
func (c dataConverter) WithContext(context.Context) converter.DataConverter { return c }

// WithSerializationContext returns c, because all workflows share the keys.
func (c dataConverter) WithSerializationContext(converter.SerializationContext) converter.DataConverter {
	return c
}

// Codec exposes the wrapped codec to the SDK.
func (c dataConverter) Codec() converter.PayloadCodec { return c.codec }

// workflowConverter panics on decryption errors. The SDK treats this panic as a task failure
// regardless of its panic policy, and retries the task.
type workflowConverter struct{ dataConverter }

// WithWorkflowContext returns c.
func (c workflowConverter) WithWorkflowContext(workflow.Context) converter.DataConverter { return c }

// WithSerializationContext returns c.
func (c workflowConverter) WithSerializationContext(converter.SerializationContext) converter.DataConverter {
	return c
}

// FromPayload decodes one payload.
func (c workflowConverter) FromPayload(p *common.Payload, to any) error {
	return panicIfUnreadable(c.dataConverter.FromPayload(p, to))
}

// FromPayloads decodes a list of arguments.
func (c workflowConverter) FromPayloads(p *common.Payloads, to ...any) error {
	return panicIfUnreadable(c.dataConverter.FromPayloads(p, to...))
}

func panicIfUnreadable(err error) error {
	if IsUnreadable(err) {
		panic(err)
	}
	return err
}
