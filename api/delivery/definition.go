package delivery

import _ "embed"

// Definition is the CustomResourceDefinition of Sources, as YAML.
//
//go:embed sources.yaml
var Definition string

// DefinitionSerial grows with each change of Definition. The leader replaces one with a lower serial number.
const DefinitionSerial = 1
