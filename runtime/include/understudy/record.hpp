#pragma once
/// What a service's handlers see of the state: records, typed by a Cap'n Proto struct.
///
/// A handler runs in one turn at the replica that the pattern chose. It reads and changes
/// records through these; what it changed is replicated as a whole or not at all. Readers
/// got from a record are valid until the record is changed or the handler returns, Builders until
/// it is erased, reset or cleared.

#include "runtime/service/partition.hpp"
#include "runtime/storage/state/record_bytes.hpp"
#include "runtime/storage/state/scan_budget.hpp"

#include <capnp/message.h>
#include <capnp/serialize.h>

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace understudy {

/// The bytes behind records, given by the pattern: the state under what is not yet committed.
class record_view {
 public:
  virtual ~record_view() = default;
  /// Valid while it is held and until this key is changed, not only until any is.
  virtual record_bytes get(std::string_view key) = 0;
  virtual void put(std::string_view key, std::string value) = 0;
  /// The value was written from nothing, not by changing what get() gave.
  virtual void overwrite(std::string_view key, std::string value) { put(key, std::move(value)); }
  /// All versions that several replicas wrote without knowing of each other, the newest first; the
  /// one that get() gives where there are no others. Valid as long as that.
  virtual std::vector<record_bytes> siblings(std::string_view key);
  virtual void erase(std::string_view key) = 0;
  virtual void clear() = 0;
  virtual std::uint64_t size() = 0;
  /// Cheaper than the size where many changes wait for their commit.
  virtual bool empty() { return size() == 0; }
  /// As state::walk(). `f` must not change the view.
  virtual std::uint32_t scan(std::uint32_t cursor, scan_budget& budget,
                             const record_callback& f) = 0;
  /// Milliseconds since 1970, one value per request. Of a replicated service it is the group's
  /// time, which never goes back, whoever leads.
  virtual std::int64_t now_ms() const = 0;
  /// This request never changes anything, whatever it finds: executing it twice does no harm, and
  /// nothing has to be remembered of it.
  virtual void read_only() {}
  /// A number for what is at this key, be it nothing. Two requests that get the same one know that
  /// no request has changed it between them, nor this one so far. 0: nobody knows.
  virtual std::uint64_t revision(std::string_view key) {
    (void)key;
    return 0;
  }
  /// That it is the view of.
  virtual partition_id partition() const { return {}; }
};

/// What the views of all patterns tell one request beside the records, and hear of it.
class request_view_base : public record_view {
 public:
  explicit request_view_base(std::int64_t now_ms, const partition_id& partition = {})
      : now_ms_(now_ms), partition_(partition) {}

  std::int64_t now_ms() const final { return now_ms_; }
  partition_id partition() const final { return partition_; }
  void read_only() final { read_only_ = true; }
  /// Its handler has said so.
  bool is_read_only() const { return read_only_; }

 protected:
  void reset_read_only() { read_only_ = false; }

 private:
  std::int64_t now_ms_;
  partition_id partition_;
  bool read_only_ = false;
};

/// A Cap'n Proto message as bytes (stream format, one or more segments).
std::string to_bytes(capnp::MessageBuilder& message);
void append_bytes(std::string& to, capnp::MessageBuilder& message);
std::size_t size_in_bytes(capnp::MessageBuilder& message);  ///< of what to_bytes() gives
kj::ArrayPtr<const capnp::word> as_words(std::string_view bytes);

/// Memory of the thread, that is used again and again and is zeroed whenever nobody has it.
class scratch_segment {
 public:
  scratch_segment();
  ~scratch_segment();
  scratch_segment(const scratch_segment&) = delete;
  scratch_segment& operator=(const scratch_segment&) = delete;

 protected:
  kj::ArrayPtr<capnp::word> words() const;

 private:
  struct memory;
  struct pool;
  static pool& thread_pool();
  std::unique_ptr<memory> memory_;
};

/// For messages that are small as a rule and live for a moment, in the thread that made them.
class small_message_builder final : private scratch_segment, public capnp::MallocMessageBuilder {
 public:
  small_message_builder() : capnp::MallocMessageBuilder(words()) {}
};

/// Builds a message as the bytes that it is sent or stored as, in a string that is empty yet. What
/// fits `words_hint` is not copied.
class in_place_builder final : public capnp::MessageBuilder {
 public:
  in_place_builder(std::string& out, std::size_t words_hint);
  /// Ends building; then `into` has it. Call once.
  void finish();

 private:
  kj::ArrayPtr<capnp::word> allocateSegment(unsigned words_min) override;

  std::string& out_;
  std::size_t words_hint_;
  std::vector<std::unique_ptr<capnp::word[]>> extra_segments_;  ///< when the hint was too small
};
/// For reading what this service stored: as often as its handler likes.
capnp::ReaderOptions record_reader_options();

/// One record, not typed: loads and stores lazily.
class raw_record {
 public:
  raw_record(record_view& view, std::string key) : view_(view), key_(std::move(key)) {}
  raw_record(raw_record&&) = delete;

  const std::string& key() const { return key_; }
  std::int64_t now_ms() const { return view_.now_ms(); }
  /// A handler of requests that only read says so, which makes them cheap: no entry in any log.
  /// Without it a request that happens to change nothing is remembered, so that a retry cannot
  /// change it.
  void read_only() { view_.read_only(); }
  bool exists();
  void erase();
  /// Stores what edit() built so far. Called by whoever runs the handler, and before the
  /// records are counted or walked.
  void flush();
  /// The view was changed: what was read or built is gone, and nothing is stored.
  void discard();

 protected:
  capnp::MessageReader* reader();
  std::vector<capnp::MessageReader*> sibling_readers();  ///< of all versions
  capnp::MessageBuilder& new_builder(bool overwrites);
  capnp::MessageBuilder* builder() { return builder_ ? &*builder_ : nullptr; }

 private:
  record_view& view_;
  std::string key_;
  record_bytes stored_ = std::nullopt;  ///< what reader_ reads
  std::optional<capnp::FlatArrayMessageReader> reader_;
  std::optional<small_message_builder> builder_;
  bool loaded_ = false;
  bool overwrites_ = false;  ///< what is built does not come from what was stored
  std::vector<record_bytes> siblings_;
  std::vector<std::unique_ptr<capnp::MessageReader>> sibling_readers_;
};

/// One record of type T. A record that was never written reads as T's defaults.
template <class T>
class record : public raw_record {
 public:
  using type = T;
  using raw_record::raw_record;

  typename T::Reader read() {
    if (capnp::MessageBuilder* building = builder()) return building->getRoot<T>().asReader();
    if (capnp::MessageReader* stored = reader()) return stored->getRoot<T>();
    return typename T::Reader{};
  }
  /// Where several replicas write and `conflicts = "siblings"`: all versions that they wrote
  /// without knowing of each other, the newest first, which is the one that read() gives. Writing
  /// the record settles those that were asked for. Elsewhere the one that there is, or none.
  std::vector<typename T::Reader> siblings() {
    std::vector<typename T::Reader> result;
    for (auto* each : sibling_readers()) result.push_back(each->template getRoot<T>());
    return result;
  }
  /// The record for changing it in place; starts from what is stored.
  typename T::Builder edit() {
    if (capnp::MessageBuilder* building = builder()) return building->getRoot<T>();
    capnp::MessageReader* stored = reader();
    capnp::MessageBuilder& building = new_builder(false);
    if (stored == nullptr) return building.initRoot<T>();
    building.setRoot(stored->getRoot<T>());
    return building.getRoot<T>();
  }
  /// The record for writing it anew: nothing of the old is kept or copied.
  typename T::Builder reset() { return new_builder(true).template initRoot<T>(); }
};

/// All records of a partition, for requests that touch several.
template <class T>
class records {
 public:
  using type = T;
  explicit records(record_view& view) : view_(view) {}

  /// The record at a key; the same object for the same key during one request.
  record<T>& operator[](std::string_view key) {
    if (!first_) return first_.emplace(view_, std::string{key});
    if (auto* opened = find(key)) return *opened;
    auto fresh = std::make_unique<record<T>>(view_, std::string{key});
    return *open_.emplace(std::string{key}, std::move(fresh)).first->second;
  }
  /// Writes a record anew, by fill(T::Builder); it takes about `words`. Nothing of it stays open
  /// and large values are copied less often, which is for requests that write much.
  template <class F>
  void put(std::string_view key, std::size_t words_hint, F&& fill) {
    std::string bytes;
    in_place_builder message{bytes, words_hint};
    fill(message.template initRoot<T>());
    message.finish();
    if (auto* opened = find(key)) opened->discard();
    view_.overwrite(key, std::move(bytes));
  }
  /// Counts and walks see what this request stored before: stores first.
  std::uint64_t size() {
    flush();
    return view_.size();
  }
  bool empty() {
    flush();
    return view_.empty();
  }
  /// Erases every record. Records that are open stay usable, as ones never written.
  void clear() {
    for_each_open([](record<T>& opened) { opened.discard(); });
    view_.clear();
  }
  /// A piece of a walk over all records: calls f(key, T::Reader) for some thousand of them at most.
  /// Returns where to go on; 0: that were the last. Begin with 0, and go on in a later request (its
  /// client sends back what the reply gave it) or a later run of upkeep: nobody else is served
  /// during one, so a walk in one go would stop the service. A record that is there throughout is
  /// shown exactly once.
  template <class F>
  std::uint32_t scan(std::uint32_t cursor, F&& f) {
    scan_budget budget;
    return scan(cursor, budget, f);
  }
  template <class F>
  std::uint32_t scan(std::uint32_t cursor, scan_budget& budget, F&& f) {
    flush();
    return view_.scan(cursor, budget, [&](std::string_view key, std::string_view bytes) {
      capnp::FlatArrayMessageReader reader{as_words(bytes), record_reader_options()};
      f(key, reader.getRoot<T>());
    });
  }
  std::int64_t now_ms() const { return view_.now_ms(); }
  partition_id partition() const { return view_.partition(); }
  void read_only() { view_.read_only(); }
  /// As record_view::mark(), of what was there before this request.
  std::uint64_t revision(std::string_view key) { return view_.revision(key); }
  void flush() {
    for_each_open([](record<T>& opened) { opened.flush(); });
  }
  /// Stores and gives back the memory of every record. Those that operator[] returned are gone.
  void close() {
    flush();
    first_.reset();
    open_.clear();
  }

 private:
  /// Null: it is not open.
  record<T>* find(std::string_view key) {
    if (first_ && first_->key() == key) return &*first_;
    const auto it = open_.find(key);
    return it == open_.end() ? nullptr : it->second.get();
  }
  template <class F>
  void for_each_open(F&& f) {
    if (first_) f(*first_);
    for (auto& [key, opened] : open_) f(*opened);
  }

  record_view& view_;
  std::optional<record<T>> first_;  ///< most requests open no other
  std::map<std::string, std::unique_ptr<record<T>>, std::less<>> open_;
};

}  // namespace understudy
