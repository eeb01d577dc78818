;; Makes the WASI calls that its standard input lists, for the fuzzer of the jobs' file system.
;; Each record of 160 bytes has a function's number and its arguments as 64-bit words. The result
;; of every call goes to the standard output.
(module
  (import "wasi_snapshot_preview1" "path_open"
    (func $path_open (param i32 i32 i32 i32 i32 i64 i64 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_read"
    (func $fd_read (param i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_write"
    (func $fd_write (param i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_pread"
    (func $fd_pread (param i32 i32 i32 i64 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_pwrite"
    (func $fd_pwrite (param i32 i32 i32 i64 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_seek"
    (func $fd_seek (param i32 i64 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_filestat_set_size"
    (func $fd_filestat_set_size (param i32 i64) (result i32)))
  (import "wasi_snapshot_preview1" "fd_allocate"
    (func $fd_allocate (param i32 i64 i64) (result i32)))
  (import "wasi_snapshot_preview1" "fd_close"
    (func $fd_close (param i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_renumber"
    (func $fd_renumber (param i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_readdir"
    (func $fd_readdir (param i32 i32 i32 i64 i32) (result i32)))
  (import "wasi_snapshot_preview1" "path_create_directory"
    (func $path_create_directory (param i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "path_remove_directory"
    (func $path_remove_directory (param i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "path_unlink_file"
    (func $path_unlink_file (param i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "path_rename"
    (func $path_rename (param i32 i32 i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "path_link"
    (func $path_link (param i32 i32 i32 i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "path_symlink"
    (func $path_symlink (param i32 i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "path_readlink"
    (func $path_readlink (param i32 i32 i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "path_filestat_get"
    (func $path_filestat_get (param i32 i32 i32 i32 i32) (result i32)))
  (memory 1)
  ;; The iovecs for a record and for a result.
  (data (i32.const 1024) "\00\00\00\00\a0\00\00\00\00\08\00\00\01\00\00\00")
  (func $a (param i32) (result i32) (i32.load offset=8 (i32.shl (local.get 0) (i32.const 3))))
  (func $A (param i32) (result i64) (i64.load offset=8 (i32.shl (local.get 0) (i32.const 3))))
  (func $call (param $number i32) (result i32)
    (if (i32.eq (local.get $number) (i32.const 0)) (then
      (return (call $path_open (call $a (i32.const 0)) (call $a (i32.const 1))
        (call $a (i32.const 2)) (call $a (i32.const 3)) (call $a (i32.const 4))
        (call $A (i32.const 5)) (call $A (i32.const 6)) (call $a (i32.const 7))
        (call $a (i32.const 8))))))
    (if (i32.eq (local.get $number) (i32.const 1)) (then
      (return (call $fd_read (call $a (i32.const 0)) (call $a (i32.const 1)) (call $a (i32.const 2))
        (call $a (i32.const 3))))))
    (if (i32.eq (local.get $number) (i32.const 2)) (then
      (return (call $fd_write (call $a (i32.const 0)) (call $a (i32.const 1))
        (call $a (i32.const 2)) (call $a (i32.const 3))))))
    (if (i32.eq (local.get $number) (i32.const 3)) (then
      (return (call $fd_pread (call $a (i32.const 0)) (call $a (i32.const 1))
        (call $a (i32.const 2)) (call $A (i32.const 3)) (call $a (i32.const 4))))))
    (if (i32.eq (local.get $number) (i32.const 4)) (then
      (return (call $fd_pwrite (call $a (i32.const 0)) (call $a (i32.const 1))
        (call $a (i32.const 2)) (call $A (i32.const 3)) (call $a (i32.const 4))))))
    (if (i32.eq (local.get $number) (i32.const 5)) (then
      (return (call $fd_seek (call $a (i32.const 0)) (call $A (i32.const 1)) (call $a (i32.const 2))
        (call $a (i32.const 3))))))
    (if (i32.eq (local.get $number) (i32.const 6)) (then
      (return (call $fd_filestat_set_size (call $a (i32.const 0)) (call $A (i32.const 1))))))
    (if (i32.eq (local.get $number) (i32.const 7)) (then
      (return (call $fd_allocate (call $a (i32.const 0)) (call $A (i32.const 1))
        (call $A (i32.const 2))))))
    (if (i32.eq (local.get $number) (i32.const 8)) (then
      (return (call $fd_close (call $a (i32.const 0))))))
    (if (i32.eq (local.get $number) (i32.const 9)) (then
      (return (call $fd_renumber (call $a (i32.const 0)) (call $a (i32.const 1))))))
    (if (i32.eq (local.get $number) (i32.const 10)) (then
      (return (call $fd_readdir (call $a (i32.const 0)) (call $a (i32.const 1))
        (call $a (i32.const 2)) (call $A (i32.const 3)) (call $a (i32.const 4))))))
    (if (i32.eq (local.get $number) (i32.const 11)) (then
      (return (call $path_create_directory (call $a (i32.const 0)) (call $a (i32.const 1))
        (call $a (i32.const 2))))))
    (if (i32.eq (local.get $number) (i32.const 12)) (then
      (return (call $path_remove_directory (call $a (i32.const 0)) (call $a (i32.const 1))
        (call $a (i32.const 2))))))
    (if (i32.eq (local.get $number) (i32.const 13)) (then
      (return (call $path_unlink_file (call $a (i32.const 0)) (call $a (i32.const 1))
        (call $a (i32.const 2))))))
    (if (i32.eq (local.get $number) (i32.const 14)) (then
      (return (call $path_rename (call $a (i32.const 0)) (call $a (i32.const 1))
        (call $a (i32.const 2)) (call $a (i32.const 3)) (call $a (i32.const 4))
        (call $a (i32.const 5))))))
    (if (i32.eq (local.get $number) (i32.const 15)) (then
      (return (call $path_link (call $a (i32.const 0)) (call $a (i32.const 1))
        (call $a (i32.const 2)) (call $a (i32.const 3)) (call $a (i32.const 4))
        (call $a (i32.const 5)) (call $a (i32.const 6))))))
    (if (i32.eq (local.get $number) (i32.const 16)) (then
      (return (call $path_symlink (call $a (i32.const 0)) (call $a (i32.const 1))
        (call $a (i32.const 2)) (call $a (i32.const 3)) (call $a (i32.const 4))))))
    (if (i32.eq (local.get $number) (i32.const 17)) (then
      (return (call $path_readlink (call $a (i32.const 0)) (call $a (i32.const 1))
        (call $a (i32.const 2)) (call $a (i32.const 3)) (call $a (i32.const 4))
        (call $a (i32.const 5))))))
    (if (i32.eq (local.get $number) (i32.const 18)) (then
      (return (call $path_filestat_get (call $a (i32.const 0)) (call $a (i32.const 1))
        (call $a (i32.const 2)) (call $a (i32.const 3)) (call $a (i32.const 4))))))
    (i32.const 0))
  (func (export "_start")
    (loop $next
      (drop (call $fd_read (i32.const 0) (i32.const 1024) (i32.const 1) (i32.const 1040)))
      (if (i32.ne (i32.load (i32.const 1040)) (i32.const 160)) (then (return)))
      (i32.store (i32.const 2048) (call $call (i32.load (i32.const 0))))
      (drop (call $fd_write (i32.const 1) (i32.const 1032) (i32.const 1) (i32.const 1044)))
      (br $next))))
