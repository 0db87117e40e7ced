# What each steps.sh begins with. $COMPOSE is the command under test. Only standard output is compared.
set -u

# compose runs that command. What it prints itself differs, so a failure ends the script.
compose() {
  case $1 in
  up | down | stop | start) $COMPOSE "$@" >&2 </dev/null || exit ;;
  *) $COMPOSE "$@" ;;
  esac
}

# show prints a command, its output, and its exit code unless that is 0.
show() {
  echo "\$ $*"
  "$@" || echo "exit code $?"
  echo
}

# inside SERVICE SCRIPT [ARGUMENT...] runs a script in a service's container, and prints its output and its errors.
inside() {
  echo "# in $1"
  $COMPOSE exec -T "$1" sh -c "exec 2>&1; $2" sh "${@:3}" || echo "exit code $?"
  echo
}

# eventually COMMAND TEXT... repeats a command until it prints all these texts, for two minutes at most.
eventually() {
  local out text end=$((SECONDS + 120))
  while ((SECONDS < end)); do
    out=$($1)
    for text in "${@:2}"; do [[ $out == *"$text"* ]] || { sleep 1; continue 2; }; done
    return
  done
  echo "$1 never printed all of: ${*:2}"
}
