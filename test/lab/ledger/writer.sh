# Appends the records "NUMBER WRITER" to /log/log and then to /data/data, as a database does with its write-ahead log.
# What it finds at its start and what it acknowledges goes to /journal, which is on no volume.
read -r id </proc/sys/kernel/random/uuid
id=${id%%-*}

note() {
  read -r now _ </proc/uptime
  echo "$1 $id $now $2" >>/journal/journal
}

fail() {
  note fail "$1"
  exit 1
}

record() {
  n=$((n + 1))
  { echo "$n $id" >>/log/log && sync /log/log; } || fail log
  { echo "$n $id" >>/data/data && sync /data/data; } || fail data
  note ack "$n"
}

trap 'ending=1' TERM
{ true >>/log/log && cat /log/log >"/journal/$id.log"; } || fail log
{ true >>/data/data && cat /data/data >"/journal/$id.data"; } || fail data
note start "$NODE"

# Recovery: the shorter file gets what it lacks.
n=$(wc -l </log/log)
m=$(wc -l </data/data)
if [ "$m" -lt "$n" ]; then
  tail -n "+$((m + 1))" /log/log >>/data/data
elif [ "$n" -lt "$m" ]; then
  tail -n "+$((n + 1))" /data/data >>/log/log
  n=$m
fi

# Reading from a silent pipe pauses without a new process.
mkfifo "/dev/shm/$id"
exec 3<>"/dev/shm/$id"
while [ -z "$ending" ]; do
  record
  read -r -t 0.5 _ <&3
done
record
note end "$n"
