# A comment
apiVersion: v1
kind: Secret
metadata:
  name: db
stringData:
  # An encrypted comment
  password: correct-horse # and one behind
  pin: "1234"
  answer: "yes"
  empty: ""
  indented: "  one\ntwo\n"
---
apiVersion: v1
kind: Secret
metadata:
  name: mail
stringData:
  key: |
    first line
    second line
