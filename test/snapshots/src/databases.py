"""Takes snapshots of running databases, copies each one out, and lets it recover.

Usage: databases.py DIRECTORY SCRATCH POSTGRES_BIN COUNT COMMAND...; COMMAND NAME makes a snapshot.
Each transaction moves money between two accounts, and logs the move under its number. So a copy is
right if the log has no gap, has all that had committed, and explains each balance.
"""
import os, random, shutil, sqlite3, subprocess, sys, threading, time

top, scratch, programs, count, *command = sys.argv[1:]
AS_USER = {"user": 65534, "group": 65534, "extra_groups": [], "text": True, "cwd": "/"}
SCHEMA = f"""create table account (id int primary key, balance int);
create table move (n int primary key, source int, target int, amount int, filler text);
insert into account values {", ".join(f"({number}, 0)" for number in range(50))};"""
QUESTION = """select 'found ' || (select count(*) from move) || ' ' || (select max(n) from move) || ' ' || (select count(*) from account
where balance <> (select coalesce(sum(amount), 0) from move where target = id) - (select coalesce(sum(amount), 0) from move where source = id))"""
JOURNALS = ["wal", "delete"]
committed = dict.fromkeys(["postgres", *JOURNALS], 0)
ending = threading.Event()


def postgres(program, *words, input=None):
    done = subprocess.run([f"{programs}/{program}", *words], input=input, capture_output=True, timeout=120, **AS_USER)
    assert done.returncode == 0 and "ERROR" not in done.stderr, done.stdout + done.stderr
    return done.stdout


def own_folder(path):
    os.mkdir(path, 0o700)
    os.chown(path, AS_USER["user"], AS_USER["group"])
    return path


def write(name, run):
    chance = random.Random(1)
    while not ending.wait(0.02):
        number, source, target, amount = committed[name] + 1, chance.randrange(50), chance.randrange(50), chance.randrange(1000)
        run(f"""begin; update account set balance = balance - {amount} where id = {source};
            insert into move values ({number}, {source}, {target}, {amount}, '{chance.randbytes(800).hex()}');
            update account set balance = balance + {amount} where id = {target}; commit;""")
        committed[name] = number


def write_sqlite(journal):
    database = sqlite3.connect(f"{top}/{journal}.db", isolation_level=None)
    database.executescript(f"pragma journal_mode={journal}; pragma wal_autocheckpoint=50; {SCHEMA}")
    write(journal, database.executescript)
    database.close()


def write_postgres(sockets):
    words = [f"{programs}/psql", "-Xq", "-v", "ON_ERROR_STOP=1", "-h", sockets, "postgres"]
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, **AS_USER) as client:

        def run(text):
            print(text, "checkpoint;" if committed["postgres"] % 60 == 59 else "", "\n\\echo done", file=client.stdin, flush=True)
            assert client.stdout.readline() == "done\n"

        run(SCHEMA)
        write("postgres", run)


def take_snapshots():
    """Returns what had committed before each."""
    data, sockets = own_folder(f"{top}/postgres"), own_folder(f"{scratch}/sockets")
    postgres("initdb", "--no-sync", "--no-locale", "--wal-segsize=1", data)
    # Two thirds of the files belong to the templates.
    drops = "".join(f"alter database {name} is_template false;\ndrop database {name};\n" for name in ["template0", "template1"])
    postgres("postgres", "--single", "-D", data, "postgres", input=drops)
    postgres("pg_ctl", "start", "-D", data, "-l", f"{sockets}/log", "-o", f"-k {sockets} -c listen_addresses= -c shared_buffers=1MB")
    writers = [threading.Thread(target=write_sqlite, args=[journal]) for journal in JOURNALS]
    writers.append(threading.Thread(target=write_postgres, args=[sockets]))
    before = [dict(committed)]
    try:
        for writer in writers:
            writer.start()
        for number in range(int(count)):
            while any(committed[name] == last for name, last in before[-1].items()):
                assert all(writer.is_alive() for writer in writers)
                time.sleep(0.02)
            before.append(dict(committed))
            subprocess.run([*command, f"s{number}"], check=True, stdout=subprocess.DEVNULL, timeout=120)
    finally:
        ending.set()
        for writer in writers:
            writer.join()
        postgres("pg_ctl", "stop", "-D", data, "-m", "immediate")
    return before[1:]


def check(name, wanted):
    copy = f"{scratch}/copy"
    subprocess.run(["cp", "-a", f"{top}/.snapshots/{name}", copy], check=True, timeout=120)
    os.unlink(f"{copy}/postgres/postmaster.pid")
    answers = {"postgres": postgres("postgres", "--single", "-F", "-D", f"{copy}/postgres", "postgres", input=QUESTION.replace("\n", " "))}
    for journal in JOURNALS:
        database = sqlite3.connect(f"{copy}/{journal}.db")
        assert database.execute("pragma integrity_check").fetchall() == [("ok",)], (name, journal)
        [(answers[journal],)] = database.execute(QUESTION)
        database.close()
    for kind, answer in answers.items():
        moves, last, wrong = map(int, answer.split("found ")[1].split('"')[0].split())
        assert moves == last >= wanted[kind] > 0 and wrong == 0, (name, kind, wanted, answer)
    shutil.rmtree(copy)


taken = take_snapshots()
for number, wanted in enumerate(taken):
    check(f"s{number}", wanted)
print(len(taken), "recovered")
