services:
  base:
    environment: {INHERITED: "yes", OVERRIDDEN: "no"}
