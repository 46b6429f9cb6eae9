#pragma once
/// The records that a service's handlers read and write. A record is a Cap'n Proto struct stored
/// under a string key.
///
/// A handler runs to completion on one replica, which the replication pattern selects. The changes
/// of one request are replicated atomically.
///
/// Lifetimes: a Reader obtained from a record keeps its value until the handler returns, or calls
/// records::close(). So does a Builder, but it no longer writes a record that was erased,
/// reset or cleared.
///
/// Limits: the changes, the reply and the open records of a request are counted while the handler
/// builds them (docs/reference/limits.md). At a limit, the functions of this header and the setters
/// of a Builder throw `rejected`. The request then fails, even if the handler catches the
/// exception.

#include "runtime/core/records/key_hash.hpp"   // IWYU pragma: export
#include "runtime/core/records/key_range.hpp"  // IWYU pragma: export
#include "runtime/core/records/partition.hpp"  // IWYU pragma: export
#include "runtime/core/records/record_bytes.hpp"
#include "runtime/core/records/scan_budget.hpp"  // IWYU pragma: export

#include <capnp/message.h>
#include <capnp/schema.h>
#include <capnp/serialize.h>
#include <kj/function.h>

#include <cstdint>
#include <forward_list>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace understudy {

class snapshots;

/// The untyped key-value interface below `record<T>` and `records<T>`.
///
/// Each replication pattern implements this interface. A view shows the committed state with the
/// uncommitted changes on top.
class record_view {
 public:
  virtual ~record_view() = default;
  /// Returns the value at `key`, or an empty record_bytes if the key does not exist. The bytes stay
  /// valid while the caller holds the returned object, until the end of the request.
  virtual record_bytes get(std::string_view key) = 0;
  /// Stores `value`, a Cap'n Proto stream message, at `key`.
  virtual void put(std::string_view key, std::string value) = 0;
  /// Stores `value` at `key` as a blind write, that is, a value not derived from the result of
  /// get().
  virtual void overwrite(std::string_view key, std::string value) { put(key, std::move(value)); }
  /// Returns all concurrent versions of the record at `key`, newest first. Without a conflict,
  /// returns only the value of get(), or nothing if the key does not exist. The bytes have the same
  /// lifetime as the result of get().
  virtual std::vector<record_bytes> siblings(std::string_view key);
  /// Deletes the record at `key`, if the record exists.
  virtual void erase(std::string_view key) = 0;
  /// Deletes all records.
  virtual void clear() = 0;
  /// Returns the number of records.
  virtual std::uint64_t size() = 0;
  /// Returns true if there are no records. Can be cheaper than size() while many changes are
  /// uncommitted.
  virtual bool empty() { return size() == 0; }
  /// Calls `f(key, value)` for the records from `cursor` on, until `budget` is exhausted. Start
  /// with cursor 0. `f` may call get(), but must not modify the view.
  /// @returns the cursor for the next call, or 0 if the scan is complete.
  virtual std::uint32_t scan(std::uint32_t cursor, scan_budget& budget,
                             const record_callback& f) = 0;
  /// @internal Visits the records with ordered keys (see key_range.hpp) in `range`, in the range's
  ///   direction, until `visit` returns false. Sees the same changes as get(). A view that has no
  ///   records, or hides ordered keys, visits nothing.
  virtual void read_range(const key_range& range, const range_visitor& visit) {
    (void)range;
    (void)visit;
  }
  /// @internal Returns the first `count_max` keys that read_range() visits.
  std::vector<std::string> ordered_keys(const key_range& range, std::size_t count_max);
  /// Returns the time of the request in milliseconds since the Unix epoch. The value is constant
  /// during a request. A replicated service uses a clock that its replicas share (the group clock),
  /// which never goes backwards, even across a leader change.
  virtual std::int64_t now_ms() const = 0;
  /// Declares that the request never writes, regardless of the state. Executing such a request
  /// twice is harmless, so the replica stores nothing to deduplicate the request.
  virtual void read_only() {}
  /// @internal Declares that the request is a way out of an overload. Like a delete, the request is
  ///   then admitted although the node's memory or disk is full.
  virtual void use_reserve() {}
  /// Returns a number that identifies the current revision of `key`, even if the key does not
  /// exist. If two requests get the same number, then no request has modified the key between the
  /// two calls. Returns 0 if the revision is unknown.
  virtual std::uint64_t revision(std::string_view key) {
    (void)key;
    return 0;
  }
  /// Returns the partition whose records this view shows.
  virtual partition_id partition() const { return {}; }
  /// @internal Returns the encoded trace context of the request, or no bytes if it is not traced.
  virtual std::string_view trace() const { return {}; }
  /// @internal Returns true if the program has sent the request on its own behalf.
  virtual bool is_from_program() const { return false; }
  /// @internal Returns the setting `drop_unknown_fields` of the service.
  virtual bool drops_unknown_fields() const { return false; }
};

/// @internal The base class of each replication pattern's record_view. Holds the request's time,
///   partition and flags.
class request_view_base : public record_view {
 public:
  /// @internal Creates a view of `partition` for a request that executes at `now_ms` (milliseconds
  ///   since the Unix epoch).
  explicit request_view_base(std::int64_t now_ms, const partition_id& partition = {})
      : now_ms_(now_ms), partition_(partition) {}

  /// Returns the time at which the request executes, in milliseconds since the Unix epoch.
  std::int64_t now_ms() const final { return now_ms_; }
  /// Returns the partition whose records this view shows.
  partition_id partition() const final { return partition_; }
  /// Sets the read-only flag of the current request.
  void read_only() final { read_only_ = true; }
  /// @internal Returns true if the handler has called read_only().
  bool is_read_only() const { return read_only_; }
  /// @internal Sets the reserve flag of the current request.
  void use_reserve() final { uses_reserve_ = true; }
  /// @internal Returns true if the handler has called use_reserve().
  bool uses_reserve() const { return uses_reserve_; }

 protected:
  /// @internal Clears the read-only and reserve flags, so that the view can serve another request.
  void reset_flags() { read_only_ = uses_reserve_ = false; }

 private:
  std::int64_t now_ms_;
  partition_id partition_;
  bool read_only_ = false;
  bool uses_reserve_ = false;
};

/// Serializes `message` in the Cap'n Proto stream format: a segment table, then the segments.
/// Omits the space of replaced texts, lists and structs, which a builder never reuses, unless that
/// space is at most 64 bytes.
std::string to_bytes(capnp::MessageBuilder& message);
/// Appends all segments of `message` to `to` in the Cap'n Proto stream format.
void append_bytes(std::string& to, capnp::MessageBuilder& message);
/// Returns the number of bytes that to_bytes() would return for `message`.
std::size_t size_in_bytes(capnp::MessageBuilder& message);
/// Reinterprets `bytes` as Cap'n Proto words without copying. `bytes` must be aligned to 8 bytes.
kj::ArrayPtr<const capnp::word> as_words(std::string_view bytes);

/// Counts the memory of one buffer against the limit of the request whose handler is running. A
/// handler uses this class for a buffer of its own whose size a client controls. Has no effect
/// outside a handler.
class memory_charge {
 public:
  /// Creates a charge of 0 bytes.
  memory_charge() = default;
  /// A charge cannot be moved or copied.
  memory_charge(memory_charge&&) = delete;
  ~memory_charge();

  /// Adds `bytes` to the charge. Call this function before the buffer grows.
  /// @throws rejected if the request would exceed its limit.
  void add(std::size_t bytes);

 private:
  std::uint64_t budget_id_ = 0;
  std::size_t bytes_ = 0;
};

/// A message builder whose memory counts against the limit of the running request.
class counted_message_builder : public capnp::MallocMessageBuilder {
 public:
  /// Creates an empty message whose first segment will have `words` words of 8 bytes.
  explicit counted_message_builder(unsigned words);
  /// Creates an empty message that starts in `first_segment`, which must be zeroed.
  explicit counted_message_builder(kj::ArrayPtr<capnp::word> first_segment);

 private:
  kj::ArrayPtr<capnp::word> allocateSegment(unsigned words_min) override;

  memory_charge charge_;
};

/// @internal A zeroed 4 KiB buffer from a thread-local pool, used as the first segment of a
///   message builder. The user of the buffer must zero the buffer again before destruction.
class scratch_segment {
 public:
  /// @internal Takes a buffer from the calling thread's pool, or allocates a buffer.
  scratch_segment();
  ~scratch_segment();
  /// A scratch segment cannot be copied.
  scratch_segment(const scratch_segment&) = delete;
  /// A scratch segment cannot be assigned.
  scratch_segment& operator=(const scratch_segment&) = delete;

 protected:
  /// @internal Returns the buffer as Cap'n Proto words.
  kj::ArrayPtr<capnp::word> words() const;

 private:
  capnp::word* block_;
};

/// A message builder that avoids heap allocation for messages of up to 4 KiB. Intended for
/// short-lived messages that stay on the thread that created the builder.
class small_message_builder final : private scratch_segment, public counted_message_builder {
 public:
  /// Creates an empty message.
  small_message_builder() : counted_message_builder(words()) {}
};

/// A message builder that writes the serialized message directly into a string. A message that fits
/// into the size hint is never copied.
class in_place_builder final : public capnp::MessageBuilder {
 public:
  /// Creates a builder that writes into `out`, which must be empty and must outlive the builder.
  /// `words_hint` is the expected message size in 8-byte words.
  in_place_builder(std::string& out, std::size_t words_hint);
  /// Completes the message. Afterwards `out` holds the message in the Cap'n Proto stream format.
  /// Call this function exactly once, after the root has been initialized.
  void finish();

 private:
  kj::ArrayPtr<capnp::word> allocateSegment(unsigned words_min) override;

  std::string& out_;
  std::size_t words_hint_;
  /// The additional Cap'n Proto segments of a message that exceeds `words_hint_`.
  std::vector<std::unique_ptr<capnp::word[]>> extra_segments_;
  memory_charge charge_;
};

/// @internal The builder of the new value of a record or a state. A small value lies in a scratch
///   segment. A large one lies in a string, which can become the stored value without a further
///   copy.
class edit_builder final : private scratch_segment, public capnp::MessageBuilder {
 public:
  /// @internal Returns true if `stored` is too large for a scratch segment.
  static bool is_large(std::string_view stored);
  /// @internal Creates an empty message.
  edit_builder();
  /// @internal Copies `stored`, a message in the Cap'n Proto stream format. Unless the bytes can be
  ///   copied verbatim, copies the result of `open_root`, which must be the root of that message.
  /// @throws kj::Exception if `stored` is malformed.
  edit_builder(std::string_view stored, kj::FunctionParam<capnp::AnyPointer::Reader()> open_root);
  ~edit_builder() noexcept override;

  /// @internal Returns true if the bytes were copied verbatim, after a check of all their pointers.
  bool is_verbatim_copy() const { return is_verbatim_copy_; }
  /// @internal Returns what to_bytes() would. Invalidates all Readers and Builders of the message.
  std::string take_bytes();

 private:
  struct first_segment;

  edit_builder(first_segment&& first, std::string_view stored);
  kj::ArrayPtr<capnp::word> allocateSegment(unsigned words_min) override;

  /// For a large value: the segment table, and the first segment with its unused rest.
  std::string bytes_;
  bool is_verbatim_copy_;
  std::vector<std::unique_ptr<capnp::word[]>> extra_segments_;
  memory_charge charge_;
};

/// Returns the reader options for trusted bytes that the service itself has stored. The options
/// disable Cap'n Proto's traversal limit, so a handler can read a record any number of times.
capnp::ReaderOptions record_reader_options();
/// @internal Returns the root of the stored value `bytes`, or nullopt if reading the value takes a
///   capnp::MessageReader. Most small values need none. The root is valid as long as `bytes` are.
std::optional<capnp::AnyPointer::Reader> root_without_reader(std::string_view bytes);

/// Declares that the running request may write. Call this function before expensive work.
/// @throws rejected if the request must not write, because of its user's role or its read level.
void require_write_access();

/// The untyped base of `record<T>`. Loads the stored value on first access, and buffers changes
/// until flush().
class raw_record {
 public:
  /// @internal Opens the record at `key` in `view`. The view must outlive the record.
  raw_record(record_view& view, std::string key);
  /// A record cannot be moved or copied.
  raw_record(raw_record&&) = delete;
  ~raw_record();

  /// Returns the key of the record.
  const std::string& key() const { return key_; }
  /// Returns the time of the request in milliseconds since the Unix epoch. See
  /// record_view::now_ms().
  std::int64_t now_ms() const { return view_.now_ms(); }
  /// Declares that this request never writes, regardless of the state. A read-only request is cheap
  /// because it needs no log entry. Without this declaration, even a request that changes nothing
  /// is logged, so that a retry of the request cannot make a change later.
  void read_only() { view_.read_only(); }
  /// Returns true if the record is stored, or if this request has started to write the record.
  bool exists();
  /// Returns true if the value from read() lies in the store. A request that changes no record may
  /// then let its reply refer to these bytes, with capnp::Orphanage::referenceExternalData().
  bool is_borrowed() const;
  /// Deletes the record.
  void erase();
  /// @internal Writes the buffered changes to the view. The framework calls this function after the
  ///   handler returns, and before records are counted or scanned.
  void flush();
  /// @internal Drops the loaded value and the buffered changes without writing them. Called when
  ///   the key was modified directly in the view.
  void discard();
  /// @internal Takes `stored` as the view's value, so that the record need not look it up. Call
  ///   this function before any other.
  void adopt(record_bytes stored);

 protected:
  /// @internal Returns the current value, which is a null pointer if the record does not exist.
  capnp::AnyPointer::Reader current_value();
  /// @internal Flushes the record and returns each concurrent version, newest first.
  std::vector<capnp::AnyPointer::Reader> sibling_values();
  /// @internal Returns the root of the new value, whose schema is `type`. It starts as a copy of
  ///   the stored value.
  capnp::AnyPointer::Builder edited_value(capnp::StructSchema type);
  /// @internal Like edited_value(), but the root is a null pointer, and the write is blind.
  capnp::AnyPointer::Builder empty_value(capnp::StructSchema type);

 private:
  struct loaded_value;

  /// Returns the stored value, which is a null pointer if there is none. Loads it on first use.
  capnp::AnyPointer::Reader stored_value();
  /// Checks that the request may write, and retires the previous new value.
  void begin_write(capnp::StructSchema type, bool overwrites);
  void drop_builder();

  record_view& view_;
  memory_charge charge_;
  std::string key_;
  std::shared_ptr<loaded_value> stored_;  ///< Null until it is loaded.
  std::unique_ptr<capnp::MessageBuilder> builder_;
  std::unique_ptr<snapshots> snapshots_;  ///< Null until a read follows an edit.
  /// The earlier values, to which the handler may still hold Readers.
  std::vector<std::shared_ptr<const void>> retired_;
  capnp::StructSchema type_;  ///< The schema of the value in `builder_`.
  /// True if the new value in `builder_` is not derived from the stored value (a blind write).
  bool overwrites_ = false;
};

/// One record whose value is the Cap'n Proto struct `T`. A record that does not exist reads as the
/// default values of `T`.
template <class T>
class record : public raw_record {
 public:
  /// The Cap'n Proto struct type of the record.
  using type = T;
  using raw_record::raw_record;

  /// Returns the current value, including the changes that this request has made so far.
  typename T::Reader read() { return current_value().template getAs<T>(); }
  /// Returns all concurrent versions of the record (Dynamo's siblings), newest first. The first
  /// version is the value of read(). A later write in the same request supersedes the returned
  /// versions and so resolves the conflict.
  ///
  /// Several versions exist only with leader-leader or leaderless replication and `conflicts =
  /// "siblings"`. Otherwise the result has one element, or is empty if the record does not exist.
  std::vector<typename T::Reader> siblings() {
    std::vector<typename T::Reader> result;
    for (const auto each : sibling_values()) result.push_back(each.template getAs<T>());
    return result;
  }
  /// Returns a Builder for modifying the record. The Builder starts with the current value. Creates
  /// the record if the record does not exist.
  typename T::Builder edit() { return edited_value(capnp::Schema::from<T>()).template getAs<T>(); }
  /// Returns a Builder for replacing the record. The Builder starts with the default values of `T`,
  /// and the old value is neither read nor copied.
  typename T::Builder reset() { return empty_value(capnp::Schema::from<T>()).template initAs<T>(); }
};

/// @internal The records that one call of records::scan() has found. Opening a record costs several
///   times as much as finding it, so they are shown from here while the handler only looks at them.
class scanned_chunk {
 public:
  /// @internal One record.
  struct entry {
    std::string key;     ///< The key of the record.
    record_bytes value;  ///< The result of `get()`, or no value if the record has to be opened.
  };

  /// @internal Scans the records of `view` from `cursor` on.
  scanned_chunk(record_view& view, std::uint32_t cursor);
  /// @internal Returns the root of `value`, which is valid as long as this object and `value` are.
  capnp::AnyPointer::Reader root_of(std::string_view value);

  std::vector<entry> entries;     ///< The records in the order of the scan.
  std::uint32_t next_cursor = 0;  ///< The result of the scan.
  /// False once the handler may have changed one of the records. Their values then say nothing.
  bool is_current = true;

 private:
  std::forward_list<capnp::FlatArrayMessageReader> readers_;
  memory_charge charge_;
};

/// All records of type `T` in one partition, for handlers that access several records.
template <class T>
class records {
 public:
  /// The Cap'n Proto struct type of the records.
  using type = T;
  /// Opens the records in `view`. The view must outlive this object.
  explicit records(record_view& view) : view_(view) {}

  /// Opens the record at `key`, whether or not the record exists. Within one request, the same key
  /// returns the same object until close() is called.
  record<T>& operator[](std::string_view key) {
    open_scanned();
    if (auto* opened = find(key)) return *opened;
    return open_new(key);
  }
  /// Replaces the record at `key` with the value that `fill(T::Builder)` writes. `words_hint` is
  /// the expected size in 8-byte words. Unlike `operator[]`, this function keeps no record open and
  /// copies large values less often, so prefer it for bulk writes.
  template <class F>
  void put(std::string_view key, std::size_t words_hint, F&& fill) {
    require_write_access();
    std::string bytes;
    in_place_builder message{bytes, words_hint};
    fill(message.template initRoot<T>());
    message.finish();
    open_scanned();
    if (auto* opened = find(key)) opened->discard();
    view_.overwrite(key, std::move(bytes));
  }
  /// Returns the number of records, including the changes of this request. Scans all records of the
  /// partition if the service has several kinds of records (see service::kind()).
  std::uint64_t size() {
    flush();
    return view_.size();
  }
  /// Returns true if there are no records, including the changes of this request.
  bool empty() {
    flush();
    return view_.empty();
  }
  /// Deletes all records. References that `operator[]` has returned remain usable and read as
  /// records that do not exist.
  void clear() {
    open_scanned();
    for_each_open([](record<T>& opened) { opened.discard(); });
    view_.clear();
  }
  /// Scans the next chunk of records, like Redis's SCAN. Calls `f(std::string_view key, T::Reader)`
  /// for at most a few thousand records. Each counts as open, as after `operator[]`, so `f` may
  /// change records, and its arguments stay valid until close().
  ///
  /// Start with cursor 0, and continue in a later request or a later run of a periodic task. The
  /// node serves no other request while a handler runs, so scanning all records in one handler
  /// would block the service. A record that exists during the entire scan is visited exactly once.
  /// @returns the cursor for the next call, or 0 if the scan is complete.
  template <class F>
  [[nodiscard]] std::uint32_t scan(std::uint32_t cursor, F&& f) {
    // Collect the records first, because the view must not change while it is scanned. The chunk
    // is shared, because `f` may call close().
    flush();
    const auto chunk = std::make_shared<scanned_chunk>(view_, cursor);
    scanned_.push_back(chunk);
    for (const auto& each : chunk->entries) {
      if (chunk->is_current && each.value && find(each.key) == nullptr) {
        f(std::string_view{each.key}, chunk->root_of(*each.value).template getAs<T>());
        continue;
      }
      auto& opened = (*this)[each.key];
      if (opened.exists()) f(std::string_view{opened.key()}, opened.read());
    }
    return chunk->next_cursor;
  }
  /// @internal Shows `f` the records where they lie, until `budget` is exhausted, as `f` can do.
  /// `f`
  ///   must not modify records, and its arguments are valid only until it returns.
  /// @returns the cursor for the next call, or 0 if the scan is complete.
  template <class F>
  [[nodiscard]] std::uint32_t scan(std::uint32_t cursor, scan_budget& budget, F&& f) {
    flush();
    return view_.scan(cursor, budget, [&](std::string_view key, std::string_view bytes) {
      capnp::FlatArrayMessageReader reader{as_words(bytes), record_reader_options()};
      f(key, reader.getRoot<T>());
    });
  }
  /// Returns the time of the request in milliseconds since the Unix epoch. See
  /// record_view::now_ms().
  std::int64_t now_ms() const { return view_.now_ms(); }
  /// Returns the partition that holds these records.
  partition_id partition() const { return view_.partition(); }
  /// Declares that this request never writes, regardless of the state. See raw_record::read_only().
  void read_only() { view_.read_only(); }
  /// Returns a number that changes whenever a request modifies the record at `key`, or 0 if the
  /// number is unknown. The number does not reflect changes made through `operator[]` that are not
  /// flushed yet. See record_view::revision().
  std::uint64_t revision(std::string_view key) { return view_.revision(key); }
  /// @internal Writes the buffered changes of all records that `operator[]` has returned to the
  ///   underlying record_view.
  void flush() {
    for_each_open([](record<T>& opened) { opened.flush(); });
  }
  /// Writes the changes of all open records and frees their memory. Invalidates every reference
  /// that `operator[]` has returned.
  void close() {
    flush();
    first_.reset();
    open_.clear();
    for (const auto& chunk : scanned_) chunk->is_current = false;
    scanned_.clear();
  }

 private:
  /// Returns the record that `operator[]` has already opened for `key`, or null if there is none.
  record<T>* find(std::string_view key) {
    if (first_ && first_->key() == key) return &*first_;
    const auto it = open_.find(key);
    return it == open_.end() ? nullptr : it->second.get();
  }
  /// Opens the record at `key`, which must not be open yet.
  record<T>& open_new(std::string_view key) {
    if (!first_) return first_.emplace(view_, std::string{key});
    auto fresh = std::make_unique<record<T>>(view_, std::string{key});
    return *open_.emplace(std::string{key}, std::move(fresh)).first->second;
  }
  /// Opens the records that scans have found, before the handler can change one of them. An open
  /// record follows the change, and knows that the handler has read it.
  void open_scanned() {
    // The current chunks are always the latest ones.
    if (scanned_.empty() || !scanned_.back()->is_current) return;
    for (const auto& chunk : scanned_) {
      if (!chunk->is_current) continue;
      chunk->is_current = false;
      for (auto& each : chunk->entries)
        if (each.value && find(each.key) == nullptr)
          open_new(each.key).adopt(std::move(each.value));
    }
  }
  template <class F>
  void for_each_open(F&& f) {
    if (first_) f(*first_);
    for (auto& [key, opened] : open_) f(*opened);
  }

  record_view& view_;
  /// The first opened record. Stored inline because most requests open only one record.
  std::optional<record<T>> first_;
  std::map<std::string, std::unique_ptr<record<T>>, std::less<>> open_;
  std::vector<std::shared_ptr<scanned_chunk>> scanned_;  ///< The chunks since close().
};

}  // namespace understudy
