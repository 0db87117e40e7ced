count: 3
ratio: 0.5
enabled: true
nothing: null
date: 2024-05-06T07:08:09Z
mode_unencrypted: 1.50
list:
  # A comment in a list
  - one
  - nested: {deep: [1, false]}
none: []
