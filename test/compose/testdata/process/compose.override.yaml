services:
  dressed:
    environment: [OVERRIDDEN=by the override]
