//! The behaviour of every disk.

use std::io::ErrorKind;
use std::path::Path;

use super::{Directory, Disk, DiskFault, LocalDisk, MemoryDisk, PowerLoss};

/// Runs a test in an empty directory of each kind of disk.
fn on_every_disk(test: impl Fn(&dyn Directory)) {
    test(&*MemoryDisk::default().open_directory(Path::new("data")).unwrap());
    let folder = tempfile::tempdir().unwrap();
    test(&*LocalDisk::default().open_directory(&folder.path().join("data")).unwrap());
}

fn names(directory: &dyn Directory) -> Vec<String> {
    let mut names = directory.list().unwrap();
    names.sort();
    names
}

#[test]
fn a_file_is_written_cut_and_read_at_any_place() {
    on_every_disk(|directory| {
        let file = directory.create("file").unwrap();
        file.write_at(b"world", 6).unwrap();
        file.write_at(b"hello", 0).unwrap();
        file.sync().unwrap();
        assert_eq!(directory.read("file").unwrap(), b"hello\0world");
        let file = directory.open("file").unwrap();
        let mut read = [0; 3];
        file.read_at(&mut read, 8).unwrap();
        assert_eq!(&read, b"rld");
        assert_eq!(file.read_at(&mut read, 9).unwrap_err().kind(), ErrorKind::UnexpectedEof);
        file.truncate(5).unwrap();
        assert_eq!(directory.read("file").unwrap(), b"hello");
    });
}

#[test]
fn names_are_made_once_changed_and_removed() {
    on_every_disk(|directory| {
        for name in ["a", "b"] {
            directory.create(name).unwrap().write_at(name.as_bytes(), 0).unwrap();
        }
        assert_eq!(directory.create("a").unwrap_err().kind(), ErrorKind::AlreadyExists);
        directory.rename("a", "b").unwrap();
        directory.sync().unwrap();
        assert_eq!(
            (names(directory), directory.read("b").unwrap()),
            (vec!["b".into()], b"a".into())
        );
        directory.remove("b").unwrap();
        assert!(names(directory).is_empty());
        let missing = [
            directory.read("b").unwrap_err(),
            directory.open("b").unwrap_err(),
            directory.remove("b").unwrap_err(),
            directory.rename("b", "c").unwrap_err(),
        ];
        assert_eq!(missing.map(|error| error.kind()), [ErrorKind::NotFound; 4]);
    });
}

#[test]
fn a_replaced_file_has_the_new_content_whatever_a_crash_left_beside_it() {
    on_every_disk(|directory| {
        directory.create("vote.new").unwrap().write_at(b"half of an older attempt", 0).unwrap();
        directory.replace("vote", b"first").unwrap();
        directory.replace("vote", b"next").unwrap();
        assert_eq!(
            (names(directory), directory.read("vote").unwrap()),
            (vec!["vote".into()], b"next".into())
        );
    });
}

#[test]
fn a_directory_has_files_of_its_own_and_is_listed_above() {
    on_every_disk(|directory| {
        let below = directory.open_directory("raft").unwrap();
        below.create("vote").unwrap();
        directory.create("identity").unwrap();
        assert_eq!(names(directory), ["identity", "raft"]);
        assert_eq!(names(&*directory.open_directory("raft").unwrap()), ["vote"]);
        assert!(below.describe("vote").ends_with("data/raft/vote"));
    });
}

#[test]
fn a_removed_file_can_be_read_while_it_is_open() {
    on_every_disk(|directory| {
        let file = directory.create("file").unwrap();
        file.write_at(b"kept", 0).unwrap();
        directory.remove("file").unwrap();
        directory.sync().unwrap();
        let mut read = [0; 4];
        file.read_at(&mut read, 0).unwrap();
        assert_eq!(&read, b"kept");
    });
}

/// Linux keeps them in its page cache, where they count as written.
#[test]
fn writes_of_a_failed_sync_can_be_read_and_are_durable_only_when_they_are_written_again() {
    // The operations before it make and write the file.
    let disk = MemoryDisk::with_fault(2, DiskFault::Error(ErrorKind::Other));
    let directory = disk.directory("");
    let file = directory.create("file").unwrap();
    file.write_at(b"first", 0).unwrap();
    file.sync().unwrap_err();
    file.write_at(b"next", 5).unwrap();
    file.sync().unwrap();
    directory.sync().unwrap();
    assert_eq!(directory.read("file").unwrap(), b"firstnext");
    let durable = || disk.after(PowerLoss::LosesAll).directory("").read("file").unwrap();
    assert_eq!(durable(), b"\0\0\0\0\0next");
    file.write_at(b"first", 0).unwrap();
    file.sync().unwrap();
    assert_eq!(durable(), b"firstnext");
}

#[test]
fn a_directory_stays_locked_until_the_last_file_below_it_is_closed() {
    let folder = tempfile::tempdir().unwrap();
    let open = || LocalDisk::default().open_directory(folder.path()).unwrap();
    let first = open();
    first.lock("lock").unwrap();
    let file = first.open_directory("raft").unwrap().create("vote").unwrap();
    drop(first);
    let second = open();
    assert_eq!(second.lock("lock").unwrap_err().kind(), ErrorKind::WouldBlock);
    assert_eq!(second.read("lock").unwrap(), format!("{}\n", std::process::id()).into_bytes());
    drop(file);
    second.lock("lock").unwrap();
}
