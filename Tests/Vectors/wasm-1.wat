;; The test vector of the "wasm-1" profile. It exercises instantiation, loops, calls, bulk memory,
;; SIMD and NaNs, and writes 16 bytes.
(module
  (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
  (memory 1)
  (table 1 funcref)
  (elem (i32.const 0) $step)
  (data (i32.const 0) "\10\00\00\00\10\00\00\00")
  (func $step (param i32) (result i32)
    (i32.add (i32.mul (local.get 0) (i32.const 31)) (i32.const 7)))
  (func (export "_start") (local $turn i32)
    (drop (memory.grow (i32.const 1)))
    (memory.fill (i32.const 16) (i32.const 1) (i32.const 5000))
    (memory.copy (i32.const 8000) (i32.const 0) (i32.const 5000))
    (v128.store (i32.const 16) (f32x4.sqrt (f32x4.neg (v128.load (i32.const 16)))))
    (f32.store (i32.const 20) (f32.div (f32.load (i32.const 8)) (f32.load (i32.const 8))))
    (loop $again
      (i32.store (i32.const 16)
        (call_indirect (param i32) (result i32) (i32.load (i32.const 16)) (i32.const 0)))
      (br_if $again
        (i32.lt_u (local.tee $turn (i32.add (local.get $turn) (i32.const 1))) (i32.const 100))))
    (drop (call $write (i32.const 1) (i32.const 0) (i32.const 1) (i32.const 8)))))
