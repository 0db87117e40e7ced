services:
  included:
    image: localhost/probe:1
    command: [wait, included]
