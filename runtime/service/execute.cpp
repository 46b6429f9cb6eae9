// Runs one handler of the application, and turns its outcome into a reply or a rejection.
// execute(), at the end of the file, takes these steps:
//
// 1. Find the handler, and refuse a request that this program might misread or misplace.
// 2. Refuse it if it is parked, and note that it is running, in case it crashes the node.
// 3. Run the handler on a guarded_view, which enforces the budget, the declared keys and the
//    partition's bounds.
// 4. Serialize the reply, or translate the handler's exception (rejection_from_handler()).
//
// A *foreign* key is one that belongs to another partition.
#include "runtime/service/execute.hpp"

#include "messages/text.hpp"
#include "messages/well_formed.hpp"
#include "runtime/core/config/variables.hpp"
#include "runtime/core/ensure.hpp"
#include "runtime/core/records/erased_text_check.hpp"
#include "runtime/core/records/unknown_fields.hpp"
#include "runtime/node/context.hpp"
#include "runtime/node/crashes/parking.hpp"
#include "runtime/node/settings/node_settings.hpp"
#include "runtime/service/declared_keys.hpp"
#include "runtime/service/hidden_keys.hpp"
#include "runtime/service/import_records.hpp"
#include "runtime/storage/state/state.hpp"

#include <fmt/format.h>
#include <kj/exception.h>

#include <exception>
#include <utility>

#include "messages/entity.capnp.h"
#include "messages/snapshot.capnp.h"

namespace understudy {

namespace {

/// The view that a handler gets. Charges the request's budget before each change reaches `base`,
/// and detects accesses to undeclared records, and to those of other partitions.
class guarded_view final : public record_view {
 public:
  /// Only a step of a restore, for which `is_restore` is true, may store reserved keys.
  guarded_view(const service& target, const node_context& node, record_view& base,
               request_budget& budget, message::Request::Reader request = {},
               bool is_restore = false)
      : target_(target),
        node_(node),
        base_(base),
        budget_(budget),
        partition_(base.partition()),
        request_(request),
        is_restore_(is_restore) {}

  /// Stops the handler `label` at a read of a foreign key.
  void watch_reads_of(const char* label) { label_ = label; }
  /// Also stops that handler at an access to anything but `declared`.
  void restrict_to(key_set declared) { declared_.emplace(std::move(declared)); }
  void restrict_to(std::string_view only_key) { declared_.emplace(only_key); }
  /// Returns the first stored key that was written and belongs to another partition.
  const std::optional<std::string>& foreign_key() const { return foreign_key_; }
  /// Returns the latest record that was read and can be shared.
  const pinned_bytes& large_record() const { return large_record_; }

  void put(std::string_view key, std::string value) override {
    check_put(key, value);
    base_.put(key, std::move(value));
  }
  void overwrite(std::string_view key, std::string value) override {
    check_put(key, value);
    base_.overwrite(key, std::move(value));
  }
  /// Unlike a put, an erase may name a key of another partition, if this partition stores it. Such
  /// misplaced records remain after a change of service::partition_by(), and a task that scans and
  /// erases records would otherwise fail on them forever.
  void erase(std::string_view key) override {
    budget_.charge_change(key.size());
    check_declared(key);
    if (is_first_foreign(key) && !base_.get(key)) foreign_key_ = key;
    base_.erase(key);
  }
  void clear() override {
    budget_.charge_change(0);
    check_whole_partition();
    base_.clear();
  }

  record_bytes get(std::string_view key) override {
    check_declared(key);
    auto found = base_.get(key);
    if (!found) check_own_partition(key);
    note_read(found);
    return found;
  }
  std::vector<record_bytes> siblings(std::string_view key) override {
    check_declared(key);
    auto found = base_.siblings(key);
    if (found.empty()) check_own_partition(key);
    for (const auto& each : found) budget_.charge_read(each.is_copy() ? each->size() : 0);
    return found;
  }
  std::uint64_t size() override {
    check_whole_partition();
    return base_.size();
  }
  bool empty() override {
    check_whole_partition();
    return base_.empty();
  }
  std::uint32_t scan(std::uint32_t cursor, scan_budget& budget, const record_callback& f) override {
    check_whole_partition();
    return base_.scan(cursor, budget, f);
  }
  std::int64_t now_ms() const override { return base_.now_ms(); }
  void read_range(const key_range& range, const range_visitor& visit) override {
    base_.read_range(range, [&](std::string_view key, const value_loader& load_value) {
      return visit(key, [&] {
        auto found = load_value();
        note_read(found);
        return found;
      });
    });
  }
  void read_only() override { base_.read_only(); }
  void use_reserve() override { base_.use_reserve(); }
  std::uint64_t revision(std::string_view key) override {
    check_declared(key);
    return base_.revision(key);
  }
  partition_id partition() const override { return partition_; }
  std::string_view trace() const override { return text_of(request_.getTrace()); }
  bool is_from_program() const override { return request_.getIsFromProgram(); }
  bool drops_unknown_fields() const override {
    if (!node_.access.settings) return false;
    const auto settings = node_.access.settings->current();
    const auto* own = settings->parsed.find_service(target_.name());
    return own != nullptr && own->drop_unknown_fields;
  }

 private:
  void note_read(const record_bytes& found) {
    budget_.charge_read(found.is_copy() ? found->size() : 0);
    // The reply may refer to a large record instead of copying it (serialize_with_tail()).
    if (found.can_share()) large_record_ = found.share();
  }
  void check_declared(std::string_view stored_key) {
    if (!declared_) return;
    const auto key = target_.kinds().parse_key(stored_key).key;
    if (!declared_->contains(key))
      refuse(fmt::format("accesses the key {}, which declare_keys() omits; add it there",
                         quote_key(key)));
  }
  void check_whole_partition() {
    if (declared_ && !declared_->has_whole_partition())
      refuse(
          "counts, scans or clears the records, but declares only keys; return all_partitions() "
          "from declare_keys(), or set `all_records`");
  }
  /// Stops a handler that looks for a record of another partition. That also reveals a request from
  /// a node whose partition_by() differs.
  void check_own_partition(std::string_view missing_key) {
    if (label_ == nullptr) return;
    if (is_first_foreign(missing_key))
      refuse("cannot read outside its partition: " +
             foreign_key_message(target_, missing_key, partition_));
  }
  [[noreturn]] void refuse(const std::string& text) {
    budget_.stop(std::make_exception_ptr(rejected{label_ + (' ' + text)}));
  }
  void check_put(std::string_view key, std::string_view value) {
    budget_.charge_change(key.size() + value.size());
    check_declared(key);
    if (!is_restore_ && is_reserved(key))
      budget_.stop(std::make_exception_ptr(rejected{
          "the key " + quote_key(key) + " is reserved for the framework; use another key"}));
    if (is_first_foreign(key)) foreign_key_ = key;
  }
  /// Returns true if `key` looks like one of the framework's own records, which the service must
  /// not write. Only a service without entities needs this check, because it does not register the
  /// key namespaces of the hidden records. A backup omits some of these keys, so its data would be
  /// lost.
  bool is_reserved(std::string_view key) const {
    if (!key.starts_with('\0')) return false;  // The fast path: all reserved keys begin so.
    if (key == restore_marker_key) return true;
    if (!target_.kinds().parse_key(key).kind_name.empty()) return false;
    return is_ordered_key(key) || entities::hidden_key::parse(key);
  }
  /// Returns true if `key` belongs to another partition, and no such key has been written yet.
  bool is_first_foreign(std::string_view key) const {
    if (partition_.is_sole() || foreign_key_) return false;
    if (key == restore_marker_key) return false;  // Every partition has its own marker.
    return target_.owning_partition(key, partition_.count) != partition_.index;
  }

  const service& target_;
  const node_context& node_;
  record_view& base_;
  request_budget& budget_;
  partition_id partition_;
  message::Request::Reader request_;
  bool is_restore_;
  std::optional<declared_keys> declared_;
  const char* label_ = nullptr;
  std::optional<std::string> foreign_key_;
  pinned_bytes large_record_;
};

/// Serializes `reply`, without copying a large record that the reply returns.
///
/// A handler can make a stored record the second segment of its reply. If that segment lies within
/// `record`, it becomes the result's *tail*, which refers to the record instead of copying it.
execution_result serialize_with_tail(capnp::MessageBuilder& reply, const pinned_bytes& record) {
  const auto segments = reply.getSegmentsForOutput();
  constexpr std::size_t tail_words_min = 512;  // Each tail is one of a frame's few segments.
  if (segments.size() != 2 || segments[1].size() < tail_words_min) return {to_bytes(reply)};
  const auto head = text_of(segments[0].asBytes());
  const auto tail = text_of(segments[1].asBytes());

  // std::less, unlike <, may compare pointers into different objects.
  const bool starts_before = std::less{}(tail.data(), record.bytes.data());
  const bool ends_after =
      std::less{}(record.bytes.data() + record.bytes.size(), tail.data() + tail.size());
  if (starts_before || ends_after) return {to_bytes(reply)};

  // Write Cap'n Proto's segment table, as append_bytes() does: the number of segments minus 1, the
  // size of each in words, and padding.
  const std::uint32_t table[] = {1, static_cast<std::uint32_t>(segments[0].size()),
                                 static_cast<std::uint32_t>(segments[1].size()), 0};
  std::string bytes{reinterpret_cast<const char*>(table), sizeof table};
  return {std::move(bytes.append(head)), {}, {tail, record.owner}};
}

/// Returns the rejection of the handler `label`, which wrote outside its partition. The first of
/// `declared.keys`, if any, is the key that selected the partition.
rejection foreign_write_rejection(const service& target, const guarded_view& guard,
                                  std::string label, const key_set& declared) {
  if (!declared.keys.empty()) label += " for the key " + quote_key(declared.keys.front());
  return {message::Reason::FAILED,
          label + " cannot write outside its partition: " +
              foreign_key_message(target, *guard.foreign_key(), guard.partition())};
}

bool is_in_doubt(const service& target, const node_context& node) {
  return !node.key_checks->are_settled() &&
         node.key_checks->standing_of(target.name()) == key_standing::in_doubt;
}

/// The reason lets a client try another node.
rejection doubt_rejection(const node_context& node) {
  return {message::Reason::UNREACHABLE,
          "node " + node.name +
              " has started with an empty disk, and must receive its partitions "
              "to check its partition_by(); retry, or use another node"};
}

/// Returns the service's own request type `id`, a built-in request type, or null. Built-in requests
/// have no name, so clients outside the cluster cannot call them.
const service::request_type* find_request_type(const service& target, std::uint64_t id) {
  return id == capnp::typeId<message::ImportRecords>() ? &import_request_type() : target.find(id);
}

/// Returns the handler and the key against which a crash in `request` counts. Sets `only_key` if
/// the class of the request says that it declares no other key.
running_work classify_request(const service::request_type& type, message::Request::Reader request,
                              std::optional<std::string_view>& only_key) {
  const auto body = request.getBody();
  const sender_id sender{request.getSender()};
  if (type.class_of) {
    const auto [handler, key, is_only_key] = type.class_of(body);
    if (is_only_key) only_key = key;
    return running_work::of_request(handler != nullptr ? handler : type.label, key, sender, body);
  }
  const auto declared = type.keys_of ? type.keys_of(body) : key_set{};
  const auto key = declared.keys.empty() ? std::string_view{} : declared.keys.front();
  return running_work::of_request(type.label, key, sender, body);
}

/// Runs a handler, and checks the texts that it has stored and returned.
void run_request_handler(const service::request_type& type, record_view& records,
                         capnp::AnyPointer::Reader body, capnp::MessageBuilder& reply) {
  erased_text_check texts;
  type.run(records, body, reply);
  if (!texts.has_stored_texts()) return;
  texts.add_input(type.request, body);
  texts.add_output(type.reply, reply.getRoot<capnp::AnyPointer>());
  texts.verify();
}

}  // namespace

void check_request(capnp::StructSchema schema, capnp::AnyPointer::Reader body, bool is_public) {
  if (body.isStruct()) check_request(schema, body.getAs<capnp::AnyStruct>(), is_public);
}

void check_request(capnp::StructSchema schema, capnp::AnyStruct::Reader body, bool is_public) {
  const auto unknown = [](const std::string& part) {
    return unknown_field_error{"the request sets " + part + "; upgrade all nodes first"};
  };
  if (!is_public) {
    if (const auto part = find_unknown_field(schema, body)) throw unknown(*part);
    return;
  }

  const auto fault = find_fault_of_request(schema, body);
  if (!fault) return;
  if (fault->what == request_fault::kind::unknown_field) throw unknown(fault->part);
  throw inner_rejection{{message::Reason::MALFORMED, non_finite_text(fault->part)}};
}

std::string cut_rejection_text(std::string_view text, std::size_t size) {
  if (text.size() <= size) return std::string{text};
  while (size > 0 && (text[size] & 0xc0) == 0x80) --size;  // Keep UTF-8 characters whole.
  return std::string{text.substr(0, size)} + "...";
}

rejection rejection_from_exception() {
  // Rethrow to find the type. Derived types come before their bases. A text that the handler has
  // addressed to its caller stays as it is: concealing would confirm a caller's guess of a secret.
  try {
    throw;
  } catch (const state_failure&) {
    throw;
  } catch (const kj::Exception& e) {
    return {message::Reason::MALFORMED, e.getDescription().cStr()};
  } catch (const overload_error& e) {
    return {message::Reason::OVERLOADED, e.what()};
  } catch (const not_read_only_error& e) {
    return {message::Reason::NOT_READ_ONLY, e.what()};
  } catch (const unknown_field_error& e) {
    return {message::Reason::UNKNOWN_FIELD, e.what()};
  } catch (const limit_error& e) {
    return {message::Reason::UNPROCESSABLE, cut_rejection_text(e.what())};
  } catch (const inner_rejection& e) {
    return {e.reason, cut_rejection_text(e.what()), e.code()};
  } catch (const unavailable& e) {
    return {message::Reason::UNAVAILABLE, cut_rejection_text(e.what())};
  } catch (const forbidden& e) {
    return {message::Reason::FORBIDDEN, cut_rejection_text(e.what()), e.code()};
  } catch (const rejected& e) {
    return {message::Reason::FAILED, cut_rejection_text(e.what()), e.code()};
  } catch (const std::exception& e) {
    return {message::Reason::INTERNAL_ERROR, cut_rejection_text(conceal_secrets(e.what()))};
  } catch (...) {
    return {message::Reason::INTERNAL_ERROR, "the handler threw an exception of an unknown type"};
  }
}

rejection rejection_from_handler(const node_context& node, const std::string& handler,
                                 capnp::StructSchema schema, capnp::AnyPointer::Reader request) {
  try {
    throw;
  } catch (const inner_rejection& e) {
    return {e.reason, e.what(), e.code()};
  } catch (const invariant_violation& e) {
    // This is a bug of the framework. Ending the actor would restart it with the same record.
    node.ports.log->write(severity::error, "handler_error",
                          {{"handler", handler}, {"reason", e.what()}, {"kind", "invariant"}});
    return {message::Reason::INTERNAL_ERROR,
            "internal error of Understudy; the log of node " + node.name + " has the cause"};
  } catch (...) {
    auto cause = rejection_from_exception();
    // Decide whether the handler has a bug. Cap'n Proto throws the same exception for a malformed
    // request and for a handler's misuse of a message, so a well-formed request points to the
    // handler. The request is checked only now, so that a successful request pays nothing for it.
    const bool is_bug = cause.reason == message::Reason::MALFORMED
                            ? is_well_formed(schema, request)
                            : cause.reason == message::Reason::INTERNAL_ERROR;
    if (!is_bug) return cause;

    // The text of a bug may reveal data, so only the log gets it.
    node.report_handler_error(handler, cause.text);
    return {message::Reason::INTERNAL_ERROR,
            "internal error in " + handler + "; the log of node " + node.name + " has the cause"};
  }
}

std::string foreign_key_message(const service& target, std::string_view stored_key,
                                const partition_id& partition) {
  const auto [kind_name, key] = target.kinds().parse_key(stored_key);
  std::string text = "the key " + quote_key(key);
  if (!kind_name.empty()) text += " of the kind " + quote_key(kind_name);
  return text + " belongs to partition " +
         std::to_string(target.owning_partition(stored_key, partition.count)) +
         ", not to partition " + std::to_string(partition.index);
}

execution_result execute(const service& target, message::Request::Reader request,
                         record_view& records, const node_context& node,
                         const request_limits& limits) {
  const auto* type = find_request_type(target, request.getType());
  if (type == nullptr)
    return {{},
            rejection{message::Reason::UNKNOWN_TYPE,
                      "service " + target.name() + " has no such request"}};
  if (is_in_doubt(target, node)) return {{}, doubt_rejection(node)};

  running_work work;
  try {
    check_request(type->request, request.getBody(), !type->is_internal);
    const key_function_scope finding_key{node, *type, request.getBody(),
                                         sender_id{request.getSender()}};
    std::optional<std::string_view> only_key;
    work = classify_request(*type, request, only_key);
    const unparked_scope running{node, work};

    // The handler runs under a budget, on a view that watches its writes.
    small_message_builder reply;
    request_budget budget{limits, &reply};
    guarded_view guard{target,
                       node,
                       records,
                       budget,
                       request,
                       /*is_restore=*/type == &import_request_type()};
    // The framework's own requests, such as an inspection, may ask each partition for any key.
    if (type->keys_label != nullptr || type->id == capnp::typeId<message::Invoke>())
      guard.watch_reads_of(type->label);
    if (only_key)
      guard.restrict_to(*only_key);
    else if (type->can_exceed_keys)
      guard.restrict_to(type->keys_of(request.getBody()));
    budget.run([&] { run_request_handler(*type, guard, request.getBody(), reply); });

    if (guard.foreign_key()) {
      const auto declared = type->keys_of ? type->keys_of(request.getBody()) : key_set{};
      return {{}, foreign_write_rejection(target, guard, type->label, declared)};
    }

    // The reply counts against the budget too.
    auto result = limits.allows_tail ? serialize_with_tail(reply, guard.large_record())
                                     : execution_result{to_bytes(reply)};
    budget.check_message(reply, result.reply.size() + result.tail.bytes.size());
    return result;
  } catch (...) {
    const work_scope failed{*node.ports.crash_recorder, work};  // The log names its key.
    return {{}, rejection_from_handler(node, type->label, type->request, request.getBody())};
  }
}

periodic_task_result execute(const service& target, const service::periodic_task& periodic,
                             record_view& records, const node_context& node,
                             std::size_t bytes_max) {
  try {
    // A partition that is being restored, or is frozen, must not change.
    if (marker_reason(records.get(restore_marker_key)) != nullptr) return {};
    if (is_in_doubt(target, node)) return {};

    const unparked_scope running{node, running_work::without_key(periodic.label)};
    request_budget budget{request_limits{bytes_max}};
    guarded_view guard{target, node, records, budget};
    guard.watch_reads_of(periodic.label);
    bool has_more = false;
    erased_text_check texts;
    budget.run([&] { has_more = periodic.run(guard); });
    texts.verify();

    if (!guard.foreign_key()) return {.has_more = has_more, .has_run = true};
    return {false, foreign_write_rejection(target, guard, periodic.label, {})};
  } catch (const parked_error&) {
    return {};  // The task waits for its next interval.
  } catch (...) {
    return {false, rejection_from_handler(node, periodic.label)};
  }
}

}  // namespace understudy
