services:
  app:
    build: {context: app, target: chosen, args: {GREETING: hello}}
