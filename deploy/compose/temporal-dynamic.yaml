# Temporal's dynamic configuration. The file is required, but nothing is overridden.
{}
