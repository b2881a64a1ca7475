//! Translates a program's system calls into operations on the disk model.
//!
//! A file operation that is not modelled fails the test, because an ignored call could be the one that loses data.

use std::cell::RefCell;
use std::collections::{BTreeMap, HashMap};
use std::fs;
use std::path::{Component, Path, PathBuf};
use std::process::Command;
use std::rc::Rc;

use crate::disk::{Change, Disk, Inode, Op, ROOT, Syncs};
use crate::trace::{Call, Moment, bytes, moments, number};

/// Calls that change files, or could; those that only look are left out. Of reads only the length matters.
const CALLS: &str = "\
    openat,openat2,open,creat,close,close_range,read,readv,preadv,lseek,dup,dup2,dup3,fcntl,\
    write,pwrite64,writev,pwritev,pwritev2,sendto,sendmsg,sendmmsg,ftruncate,truncate,fallocate,\
    fsync,fdatasync,sync,syncfs,sync_file_range,msync,mmap,\
    rename,renameat,renameat2,unlink,unlinkat,rmdir,mkdir,mkdirat,mknod,mknodat,link,linkat,symlink,symlinkat,\
    chmod,fchmod,fchmodat,fchmodat2,copy_file_range,sendfile,splice,vmsplice,tee,ioctl,chdir,fchdir,chroot,\
    io_setup,io_submit,io_uring_setup,open_by_handle_at,memfd_create,fork,vfork,execve,execveat";

/// What nobody but the owner may do here, whatever the umask is. Only the file of the key depends on its mode.
const UMASK: u32 = 0o022;

/// The program to run another one through so that its calls are written to a file.
pub fn tracing(trace: &Path) -> Command {
    // Other calls do not stop it.
    writing_to(trace, &["--seccomp-bpf"])
}

fn writing_to(trace: &Path, options: &[&str]) -> Command {
    let calls: Vec<_> = CALLS.split(',').map(|call| format!("?{call}")).collect();
    let mut strace = Command::new("strace");
    strace.args(options).args(["-f", "-qq", "-s", "67108864", "-e", "signal=none"]);
    strace.args(["-e", &format!("trace={}", calls.join(","))]);
    strace.args(["-e", "raw=read,readv,preadv", "-e", "verbose=all", "-o"]).arg(trace);
    strace
}

/// Calls that make what a program does durable, or visible under its name.
const TURNS: &str = "fsync,fdatasync,rename,renameat,unlink";

/// As [`tracing`], and the program is killed when a thread makes the `nth` of one of some calls. Its files stay as they
/// are.
pub fn tracing_and_killing(trace: &Path, nth: usize) -> Command {
    // With a filter in the kernel strace sends no signal.
    writing_to(trace, &["-e", &format!("inject={TURNS}:signal=SIGKILL:when={nth}")])
}

/// What has happened to the files below a directory.
pub struct Recording {
    /// As it was when the recording began.
    before: Disk,
    /// As the last operation left it.
    disk: Disk,
    root: PathBuf,
    pub ops: Vec<Op>,
}

/// An open file, which several descriptors may share.
struct Open {
    inode: Inode,
    offset: u64,
    appends: bool,
}

/// One process.
struct Process<'r> {
    to: &'r mut Recording,
    /// Its descriptors of files of the recording.
    open: HashMap<i64, Rc<RefCell<Open>>>,
    begun: bool,
}

impl Recording {
    /// Of the files below a directory, which are on the disk as they are.
    pub fn of(root: &Path, syncs: Syncs) -> Self {
        let before = Disk::holding(root).with(syncs);
        Self { disk: before.clone(), before, root: root.canonicalize().unwrap(), ops: Vec::new() }
    }

    /// Adds what one process did. Its files must still be as it left them.
    pub fn add(&mut self, trace: &str) {
        let mut process = Process { to: self, open: HashMap::new(), begun: false };
        let mut last_calls = BTreeMap::new();
        moments(trace, |moment| {
            match &moment {
                Moment::Begins(call) => process.begins(call),
                Moment::Ends(call) => process.ends(call),
            }
            let (Moment::Begins(call) | Moment::Ends(call)) = moment;
            last_calls.insert(call.thread, call);
        });
        // A call that a kill interrupts may have had its effect, although strace shows no result or a false error.
        for call in last_calls.into_values().filter(|call| call.returned.is_none_or(i64::is_negative)) {
            process.ends(&Call { returned: process.result_from_files(&call), ..Call::clone(&call) });
        }
    }

    /// Somebody else makes a directory, and syncs nothing.
    pub fn make_dir(&mut self, name: &str) {
        fs::create_dir(self.root.join(name)).unwrap();
        self.make(ROOT, name, 0o777, true);
    }

    /// The disk when this many operations had happened.
    pub fn disk_at(&self, ops: usize) -> Disk {
        let mut disk = self.before.clone();
        self.ops[..ops].iter().for_each(|op| disk.apply(op));
        disk
    }

    fn real_path(&self, inode: Inode) -> PathBuf {
        self.root.join(self.disk.path_of(inode).trim_start_matches('/'))
    }

    fn push(&mut self, op: Op) {
        self.disk.apply(&op);
        self.ops.push(op);
    }

    fn change(&mut self, inode: Inode, change: Change) {
        self.push(Op::Change { inode, change });
    }

    fn make(&mut self, dir: Inode, name: &str, mode: u32, is_dir: bool) -> Inode {
        let inode = self.disk.next_inode();
        self.push(Op::Make { mode: mode & !UMASK, is_dir });
        self.change(dir, Change::Names(vec![(name.to_owned(), Some(inode))]));
        inode
    }
}

impl Process<'_> {
    fn begins(&mut self, call: &Call) {
        match (call.name.as_str(), self.file_of(call)) {
            ("fsync" | "fdatasync", Some(file)) => {
                let inode = file.borrow().inode;
                // What is written on and on must keep its name; what is synced whole is renamed afterwards.
                assert!(
                    call.name == "fsync" || !self.to.disk.may_lose_name_of(inode),
                    "{} is synced, and a power loss would take it away: its name or one above it is not",
                    self.to.disk.path_of(inode)
                );
                self.to.push(Op::SyncBegins { thread: call.thread, inode });
            }
            // The number is free for others before the call has returned.
            ("close", Some(_)) => drop(self.open.remove(&descriptor(call))),
            ("write" | "writev" | "sendto" | "sendmsg", None) if descriptor(call) != 2 => {
                self.to.push(Op::Said(bytes(&call.args[1]).into()));
            }
            _ => {}
        }
    }

    fn ends(&mut self, call: &Call) {
        let Some(returned) = call.returned.filter(|&returned| returned >= 0) else { return };
        let args = &call.args;
        let file = self.file_of(call);
        match (call.name.as_str(), file) {
            ("execve", _) if !self.begun => self.begun = true,
            ("close", _) => {}
            ("openat", _) => self.open(call, self.place(&args[0], &args[1]), &args[2], args.get(3)),
            ("open", _) => self.open(call, self.place("AT_FDCWD", &args[0]), &args[1], args.get(2)),
            ("read" | "readv", Some(file)) => file.borrow_mut().offset += returned as u64,
            ("lseek", Some(file)) => file.borrow_mut().offset = returned as u64,
            ("write" | "writev", Some(file)) => self.write(&file, &args[1], returned),
            ("pwrite64" | "pwritev", Some(file)) => {
                let offset = number(&args[3]).unwrap() as u64;
                self.write_at(file.borrow().inode, offset, &args[1], returned);
            }
            ("ftruncate", Some(file)) => {
                let len = number(&args[1]).unwrap() as u64;
                self.to.change(file.borrow().inode, Change::SetLen(len));
            }
            ("fsync" | "fdatasync", Some(_)) => self.to.push(Op::SyncEnds { thread: call.thread }),
            ("mkdir", _) => self.mkdir(self.place("AT_FDCWD", &args[0]), &args[1]),
            ("mkdirat", _) => self.mkdir(self.place(&args[0], &args[1]), &args[2]),
            ("rename", _) => {
                self.rename(call, self.place("AT_FDCWD", &args[0]), self.place("AT_FDCWD", &args[1]));
            }
            ("renameat", _) => {
                self.rename(call, self.place(&args[0], &args[1]), self.place(&args[2], &args[3]));
            }
            ("linkat", _) => self.link(self.place(&args[0], &args[1]), self.place(&args[2], &args[3])),
            ("unlink" | "rmdir", _) => self.unlink(self.place("AT_FDCWD", &args[0])),
            ("unlinkat", _) => self.unlink(self.place(&args[0], &args[1])),
            ("dup", Some(file)) => drop(self.open.insert(returned, file)),
            ("fcntl", Some(file)) => {
                if args[1].starts_with("F_DUPFD") {
                    self.open.insert(returned, file);
                }
            }
            (
                "read" | "readv" | "lseek" | "write" | "writev" | "pwrite64" | "pwritev" | "sendto"
                | "sendmsg" | "ftruncate" | "fsync" | "fdatasync" | "fcntl" | "dup" | "ioctl",
                None,
            ) => {}
            // No write depends on a mode.
            ("chmod" | "fchmodat", _) => {}
            ("mmap", _) if !args[3].contains("MAP_SHARED") || !args[2].contains("PROT_WRITE") => {}
            _ => assert!(!self.concerns(call), "the model of a disk does not know {call:?}"),
        }
    }

    /// What an interrupted call would have returned, if the real files show its effect. A sync never counts.
    fn result_from_files(&self, call: &Call) -> Option<i64> {
        let args = &call.args;
        // Whether the name has come or gone, or, if the call truncates, its file is empty.
        let has_changed = |base: &str, path: &str| {
            let named = PathBuf::from(String::from_utf8(bytes(path)).unwrap());
            if named.is_absolute() && !named.parent().is_some_and(Path::exists) {
                return false;
            }
            self.place(base, path).is_some_and(|(dir, name)| {
                let real = fs::metadata(self.to.real_path(dir).join(&name));
                let truncates = args.iter().any(|arg| arg.contains("|O_TRUNC"));
                real.is_ok() != self.to.disk.named(dir, &name).is_some()
                    || truncates && real.is_ok_and(|real| real.len() == 0)
            })
        };
        let unused_descriptor = self.open.keys().max().map_or(0, |last| last + 1);
        match call.name.as_str() {
            "open" if args[1].contains("O_RDONLY") => None,
            "openat" if args[2].contains("O_RDONLY") => None,
            "open" | "mkdir" | "rename" | "unlink" | "rmdir" => {
                has_changed("AT_FDCWD", &args[0]).then_some(unused_descriptor)
            }
            "openat" | "mkdirat" | "renameat" | "unlinkat" => {
                has_changed(&args[0], &args[1]).then_some(unused_descriptor)
            }
            "linkat" => has_changed(&args[2], &args[3]).then_some(0),
            "ftruncate" => {
                let real = fs::metadata(self.to.real_path(self.file_of(call)?.borrow().inode)).ok()?;
                (real.len() == number(&args[1])? as u64).then_some(0)
            }
            "write" | "writev" | "pwrite64" | "pwritev" => {
                let Open { inode, offset, appends } = *self.file_of(call)?.borrow();
                let offset = match args.get(3) {
                    Some(offset) => number(offset)? as u64,
                    None if appends => self.to.disk.len(inode),
                    None => offset,
                };
                let real = fs::read(self.to.real_path(inode)).ok()?.into_iter().skip(offset as usize);
                let written = real.zip(bytes(&args[1])).take_while(|(real, sent)| real == sent).count();
                i64::try_from(written).ok().filter(|&written| written > 0)
            }
            _ => None,
        }
    }

    fn file_of(&self, call: &Call) -> Option<Rc<RefCell<Open>>> {
        self.open.get(&descriptor(call)).cloned()
    }

    /// Whether a call may have to do with files of the recording; one that nobody here makes is taken to.
    fn concerns(&self, call: &Call) -> bool {
        let never =
            ["sync", "io_", "fork", "vfork", "exec", "chdir", "fchdir", "chroot", "open_by", "vmsplice"];
        never.iter().any(|name| call.name.starts_with(name))
            || call.args.iter().any(|arg| match arg.starts_with('"') {
                true => self.place("AT_FDCWD", arg).is_some() || !bytes(arg).starts_with(b"/"),
                false => number(arg).is_some_and(|number| self.open.contains_key(&number)),
            })
    }

    /// The directory and the name there that a path is of; `None` outside the recording.
    fn place(&self, base: &str, path: &str) -> Option<(Inode, String)> {
        let path = PathBuf::from(String::from_utf8(bytes(path)).unwrap());
        let (mut dir, path) = if path.is_absolute() {
            (ROOT, path.strip_prefix(&self.to.root).ok()?.to_owned())
        } else {
            // The directory in which processes are started is outside.
            (self.open.get(&number(base)?)?.borrow().inode, path)
        };
        let mut names = Vec::new();
        for part in path.components() {
            match part {
                Component::Normal(name) => names.push(name.to_str().unwrap().to_owned()),
                Component::CurDir => {}
                other => panic!("the model of a disk does not know {other:?} in a path"),
            }
        }
        let name = names.pop()?;
        for name in names {
            let below = self.to.disk.named(dir, &name);
            dir = below
                .unwrap_or_else(|| panic!("{name} is not there, as far as is known: {}", path.display()));
        }
        Some((dir, name))
    }

    fn open(&mut self, call: &Call, at: Option<(Inode, String)>, flags: &str, mode: Option<&String>) {
        let descriptor = call.returned.unwrap();
        assert!(!self.open.contains_key(&descriptor), "open already: {call:?}");
        let Some((dir, name)) = at else {
            // The directory above everything is outside for whoever opens files, but may be synced.
            if call.args.iter().any(|arg| bytes(arg) == self.to.root.as_os_str().as_encoded_bytes()) {
                self.hold(descriptor, ROOT, flags);
            }
            return;
        };
        let has = |flag| flags.split('|').any(|word| word == flag);
        assert!(!has("O_TMPFILE") && !has("O_DSYNC") && !has("O_SYNC") && !has("O_DIRECT"), "{call:?}");
        let inode = match self.to.disk.named(dir, &name) {
            Some(inode) => inode,
            None => {
                assert!(has("O_CREAT"), "not there, as far as is known: {call:?}");
                let mode = u32::from_str_radix(mode.unwrap(), 8).unwrap();
                self.to.make(dir, &name, mode, false)
            }
        };
        if has("O_TRUNC") && self.to.disk.len(inode) > 0 {
            self.to.change(inode, Change::SetLen(0));
        }
        self.hold(descriptor, inode, flags);
    }

    fn hold(&mut self, descriptor: i64, inode: Inode, flags: &str) {
        let appends = flags.split('|').any(|word| word == "O_APPEND");
        self.open.insert(descriptor, Rc::new(RefCell::new(Open { inode, offset: 0, appends })));
    }

    fn write(&mut self, file: &RefCell<Open>, data: &str, written: i64) {
        let mut file = file.borrow_mut();
        if file.appends {
            file.offset = self.to.disk.len(file.inode);
        }
        self.write_at(file.inode, file.offset, data, written);
        file.offset += written as u64;
    }

    fn write_at(&mut self, inode: Inode, offset: u64, data: &str, written: i64) {
        let mut data = bytes(data);
        assert!(data.len() >= written as usize, "{} bytes of {written}", data.len());
        data.truncate(written as usize);
        self.to.change(inode, Change::Write { offset, data: data.into() });
    }

    fn mkdir(&mut self, at: Option<(Inode, String)>, mode: &str) {
        if let Some((dir, name)) = at {
            self.to.make(dir, &name, u32::from_str_radix(mode, 8).unwrap(), true);
        }
    }

    fn rename(&mut self, call: &Call, from: Option<(Inode, String)>, to: Option<(Inode, String)>) {
        match (from, to) {
            (None, None) => {}
            (Some((from_dir, from)), Some((dir, to))) if from_dir == dir => {
                let inode = self.to.disk.named(dir, &from);
                assert!(inode.is_some(), "not there, as far as is known: {call:?}");
                self.to.change(dir, Change::Names(vec![(from, None), (to, inode)]));
            }
            // Each directory reaches the disk by itself.
            (from @ Some(_), to @ Some(_)) => {
                self.link(from.clone(), to);
                self.unlink(from);
            }
            _ => panic!("the model of a disk does not know renames across its boundary: {call:?}"),
        }
    }

    fn link(&mut self, from: Option<(Inode, String)>, to: Option<(Inode, String)>) {
        if let Some((dir, name)) = to {
            let inode = from.and_then(|(dir, name)| self.to.disk.named(dir, &name)).unwrap();
            self.to.change(dir, Change::Names(vec![(name, Some(inode))]));
        }
    }

    fn unlink(&mut self, at: Option<(Inode, String)>) {
        if let Some((dir, name)) = at {
            self.to.change(dir, Change::Names(vec![(name, None)]));
        }
    }
}

/// The descriptor that most calls begin with; none where it is something else.
fn descriptor(call: &Call) -> i64 {
    number(&call.args[0]).unwrap_or(-1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::crash::{Fate, write_image};

    /// The names in a directory, with the text of those that are files.
    fn listing(dir: &Path) -> HashMap<std::ffi::OsString, Option<String>> {
        let entries = fs::read_dir(dir).unwrap().map(Result::unwrap);
        entries.map(|entry| (entry.file_name(), fs::read_to_string(entry.path()).ok())).collect()
    }

    #[test]
    fn a_call_that_a_kill_interrupts_counts_as_far_as_it_got() {
        let calls = [
            (r#"openat(AT_FDCWD, "@/b", O_RDWR|O_CREAT|O_EXCL, 0600"#, "touch b"),
            (r#"open("@/a", O_WRONLY|O_CREAT|O_TRUNC, 0600"#, ": >a"),
            (r#"mkdir("@/b", 0777"#, "mkdir b"),
            (r#"unlink("@/missing/b""#, "true"),
            (r#"rename("@/a", "@/b""#, "mv a b"),
            (r#"linkat(AT_FDCWD, "@/a", AT_FDCWD, "@/b", 0"#, "ln a b"),
            (r#"unlinkat(AT_FDCWD, "@/a", 0"#, "rm a"),
            (r#"write(3, "newer", 5"#, "printf newer >a"),
            (r#"write(4, "est", 3"#, "printf es >>a"),
            (r#"pwrite64(3, "ak", 2, 1"#, "printf oak >a"),
            ("ftruncate(3, 1", "printf o >a"),
        ];
        let mut random = crate::random();
        for (call, effect) in calls {
            for end in [") = ?", " <unfinished ...>", ") = -1 (errno 18446744073709551359)"] {
                for effect in [effect, "true"] {
                    let (root, image) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
                    fs::write(root.path().join("a"), "old").unwrap();
                    let mut recording = Recording::of(root.path(), Syncs::Honest);
                    let shell = Command::new("sh").args(["-c", effect]).current_dir(&root).status();
                    assert!(shell.unwrap().success());
                    let opens = "7 open(\"@/a\", O_RDWR) = 3\n7 open(\"@/a\", O_RDWR|O_APPEND) = 4";
                    let trace = format!("{opens}\n7 {call}{end}\n");
                    recording.add(&trace.replace('@', recording.root.to_str().unwrap()));
                    write_image(&recording.disk, Fate::Kept, &mut random, image.path());
                    assert_eq!(listing(image.path()), listing(root.path()), "{call}{end} after `{effect}`");
                }
            }
        }
    }
}
