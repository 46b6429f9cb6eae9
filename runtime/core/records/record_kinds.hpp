#pragma once
/// The record types (kinds) of a service. Each kind is a Cap'n Proto struct with its own key
/// namespace.
///
/// All records share one key space, and a stored value does not identify its type. Therefore only
/// one kind may use unprefixed keys. The keys of every other kind are prefixed with the kind's
/// name, invisibly to handlers. A service whose kinds could collide fails at startup; see
/// validate().

#include <understudy/error.hpp>
#include <understudy/record.hpp>

#include <capnp/schema.h>

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

namespace understudy {

/// Merges the concurrent versions of a record, given newest first, into one serialized record.
using record_merger = std::function<std::string(const std::vector<std::string_view>& versions)>;

/// Returns the prefix of the stored keys in the key namespace `name`, which must not be empty.
std::string kind_prefix(std::string_view name);
/// Returns kind_prefix(name), followed by `key`.
std::string stored_key_in_kind(std::string_view name, std::string_view key);

/// The registry of one service's record types, with their key prefixes and merge functions.
class record_kinds {
 public:
  struct kind {
    capnp::StructSchema type;
    std::string name = {};
    bool has_name = false;
    bool is_used = false;
    /// Merges concurrent versions of a record. If null, handlers see the newest version.
    record_merger merge = nullptr;

    std::string display_name() const { return type.getShortDisplayName().cStr(); }
    /// Returns the prefix of the stored keys of this record type, or an empty string if the type
    /// has no namespace name.
    std::string prefix() const;
  };

  /// Records that a handler accesses records of `type`.
  void mark_used(capnp::StructSchema type) { find_or_add(type).is_used = true; }
  /// Gives `type` the key namespace `name`. With an empty name the keys stay unprefixed, and the
  /// handlers must ensure that the keys never collide with the keys of another unprefixed kind.
  void set_name(capnp::StructSchema type, std::string name);
  /// Gives `type` the key namespace `name`, in addition to any namespace that `type` already has.
  /// Several entity types can so share one state type.
  void add_name(capnp::StructSchema type, std::string name);
  void set_merge(capnp::StructSchema type, const record_merger& function);
  /// See service::last_write_wins(). Adds no kind, because `type` may never be stored.
  void set_last_write_wins(capnp::StructSchema type) { last_write_wins_.push_back(type); }
  bool is_last_write_wins(capnp::StructSchema type) const;
  const std::vector<kind>& all() const { return kinds_; }
  /// Calls `f(record_view&)` with a view of `base` that contains only the records whose Cap'n Proto
  /// type id is `type`.
  template <class F>
  void with_view(record_view& base, std::uint64_t type, F&& f) const;
  /// Checks that no keys can collide. The error names the first two record types whose keys could.
  status validate() const;

  /// The two parts of a stored key.
  struct parsed_key {
    std::string_view kind_name;  ///< Empty if the record type has no namespace.
    std::string_view key;        ///< The key that handlers use.
  };
  /// Splits `stored_key` into its parts, which point into `stored_key`.
  parsed_key parse_key(std::string_view stored_key) const;
  /// Formats `stored_key` for people: `x2`, or `auction[x2]` for a record of the kind "auction".
  /// See escape_key().
  std::string display_key(std::string_view stored_key) const;

 private:
  kind& find_or_add(capnp::StructSchema type);
  const kind* find(std::uint64_t type) const;

  std::vector<kind> kinds_;
  std::vector<capnp::StructSchema> last_write_wins_;
};

/// A view that shows only the records of one record type (kind), by adding and stripping that
/// type's key prefix. size() and clear() must scan the records of all types.
class kind_view final : public record_view {
 public:
  /// Creates a view of the keys in `base` that start with `prefix`. An empty prefix selects the one
  /// record type whose keys have no prefix.
  kind_view(record_view& base, std::string prefix) : base_(base), prefix_(std::move(prefix)) {}

  record_bytes get(std::string_view key) override { return base_.get(full_key(key)); }
  void put(std::string_view key, std::string value) override {
    base_.put(full_key(key), std::move(value));
  }
  void overwrite(std::string_view key, std::string value) override {
    base_.overwrite(full_key(key), std::move(value));
  }
  std::vector<record_bytes> siblings(std::string_view key) override {
    return base_.siblings(full_key(key));
  }
  void erase(std::string_view key) override { base_.erase(full_key(key)); }
  void clear() override;
  std::uint64_t size() override;
  std::uint32_t scan(std::uint32_t cursor, scan_budget& budget, const record_callback& f) override;
  std::int64_t now_ms() const override { return base_.now_ms(); }
  void read_only() override { base_.read_only(); }
  std::uint64_t revision(std::string_view key) override { return base_.revision(full_key(key)); }
  partition_id partition() const override { return base_.partition(); }
  bool drops_unknown_fields() const override { return base_.drops_unknown_fields(); }

 private:
  std::string full_key(std::string_view key) const;
  static bool owns_key(std::string_view prefix, std::string_view stored_key);
  void for_each_key(const std::function<void(std::string_view)>& f);

  record_view& base_;
  std::string prefix_;
};

template <class F>
void record_kinds::with_view(record_view& base, std::uint64_t type, F&& f) const {
  if (kinds_.size() == 1 && kinds_.front().name.empty()) return f(base);
  const auto* entry = find(type);
  kind_view view{base, entry == nullptr ? std::string{} : entry->prefix()};
  f(view);
}

}  // namespace understudy
