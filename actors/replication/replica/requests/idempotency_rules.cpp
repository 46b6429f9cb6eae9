#include "actors/replication/replica/requests/idempotency_rules.hpp"

#include "actors/entity/work/stored_record.hpp"
#include "actors/replication/replica/requests/idempotency_table.hpp"
#include "runtime/core/bytes.hpp"
#include "runtime/node/crashes/parking.hpp"
#include "runtime/storage/state/records_digest.hpp"

#include <capnp/any.h>
#include <xxhash.h>

#include "messages/entity.capnp.h"
#include "messages/snapshot.capnp.h"

namespace understudy {

namespace {

bool calls_entity(message::Request::Reader request) {
  return request.getType() == capnp::typeId<message::Invoke>();
}

/// Returns the key of a backup, if `request` is the step of a restore that brings one.
///
/// Such a request stands in for the one that the original cluster has executed: it has that
/// request's key, fingerprint and reply. Every pattern thus replicates the key like any other.
std::optional<message::SavedKey::Reader> imported_key(message::Request::Reader request) try {
  if (request.getType() != capnp::typeId<message::ImportRecords>()) return std::nullopt;
  const auto step = request.getBody().getAs<message::ImportRecords>();
  if (!step.isRememberKey()) return std::nullopt;
  return step.getRememberKey();
} catch (const kj::Exception&) {
  return std::nullopt;  // The handler reports the malformed request.
}

/// Returns a copy of `request`, whose message::Invoke `edit` has changed.
template <class Edit>
std::unique_ptr<capnp::MessageBuilder> with_edited_call(message::Request::Reader request,
                                                        Edit edit) {
  auto copy = std::make_unique<capnp::MallocMessageBuilder>();
  copy->setRoot(request);
  edit(copy->getRoot<message::Request>().getBody().getAs<message::Invoke>());
  return copy;
}

}  // namespace

bool is_large_reply(std::string_view reply) {
  return idempotency_table::overhead_bytes + reply.size() > small_key_bytes_max;
}

std::string_view kept_reply(std::string_view reply, share_id holder, key_kind kind) {
  constexpr std::size_t reply_bytes_max = 128u << 10;
  const bool keeps_only_small = holder.end_user == share_id::visitors && kind == key_kind::lasting;
  const bool fits = keeps_only_small ? !is_large_reply(reply) : reply.size() <= reply_bytes_max;
  return fits ? reply : std::string_view{};
}

std::string_view reply_for_retries(message::Request::Reader request, std::string_view reply) {
  const auto imported = imported_key(request);
  return imported ? text_of(imported->getReply()) : reply;
}

key_kind kind_of_lasting_key(std::string_view reply, share_id holder) {
  const bool is_small = !is_large_reply(kept_reply(reply, holder, key_kind::lasting));
  return holder.end_user != 0 && is_small ? key_kind::small : key_kind::lasting;
}

std::uint64_t scoped_idempotency_key(const node_context& node, const service& target,
                                     message::Request::Reader request) {
  if (request.getIdempotencyKey() == 0) return 0;
  if (const auto imported = imported_key(request)) return imported->getKey();

  // Each part of the scope is preceded by its length, so that no two scopes have the same bytes.
  std::string scope;
  put_u64(scope, request.getIdempotencyKey());
  put_u32(scope, request.getUser());
  const auto add = [&scope](std::string_view part) {
    put_u64(scope, part.size());
    scope += part;
  };

  // Add the entity, and the partitions and records that the request declares.
  const auto* type = target.find(request.getType());
  std::optional<key_function_scope> finding_keys;
  if (type != nullptr)
    finding_keys.emplace(node, *type, request.getBody(), sender_id{request.getSender()});
  try {
    const auto declared = type && type->keys_of ? type->keys_of(request.getBody()) : key_set{};
    add(calls_entity(request) ? request.getBody().getAs<message::Invoke>().getEntity().cStr() : "");
    if (declared.merge_replies)
      add("all");
    else if (declared.partition)
      add(std::to_string(*declared.partition));
    else
      add("");
    for (const auto& key : declared.keys) add(key);
  } catch (...) {
    // The handler reports the malformed request.
  }

  // A cryptographic hash, so that no user can construct the key of another user.
  records_digest digest;
  digest.add(scope, std::nullopt);
  return digest.value();
}

std::uint64_t request_fingerprint(message::Request::Reader request) {
  if (const auto imported = imported_key(request)) return imported->getFingerprint();
  const bool has_groups =
      calls_entity(request) &&
      request.getBody().getAs<message::Invoke>().getCaller().getGroups().size() > 0;
  if (has_groups) {
    const auto without_groups =
        with_edited_call(request, [](auto call) { call.getCaller().initGroups(0); });
    return request_fingerprint(without_groups->getRoot<message::Request>());
  }

  // The canonical form is the same however the client has laid out the message.
  const auto words = request.getBody().getAs<capnp::AnyStruct>().canonicalize();
  const auto bytes = words.asBytes();
  return XXH3_64bits_withSeed(bytes.begin(), bytes.size(), request.getType());
}

bool is_retry_across_responder_change(message::Request::Reader request, std::uint64_t first) try {
  if (!calls_entity(request)) return false;

  // Whether a call accepts a late reply depends on the handler's responder. Flip that flag to
  // rebuild the call as the other version of the program would have sent it.
  const auto as_before = with_edited_call(request, [&](message::Invoke::Builder call) {
    call.setAcceptsLateReply(!call.getAcceptsLateReply());
    call.setIdempotencyKey(call.getAcceptsLateReply() ? request.getIdempotencyKey() : 0);
  });
  return request_fingerprint(as_before->getRoot<message::Request>()) == first;
} catch (const kj::Exception&) {
  return false;  // The body is malformed.
}

std::unique_ptr<capnp::MessageBuilder> make_late_reply_lookup(message::Request::Reader request,
                                                              std::string_view kept) try {
  if (!calls_entity(request) || !request.getBody().getAs<message::Invoke>().getAcceptsLateReply())
    return nullptr;

  // A kept reply that is final needs no lookup. Parsing it needs an aligned copy.
  if (!kept.empty()) {
    const std::string aligned{kept};
    const entities::stored_record<message::LateReply> first_reply{aligned};
    if (!first_reply->isOpen()) return nullptr;
  }
  return with_edited_call(request, [](auto call) { call.setFindsFirstAttempt(true); });
} catch (const kj::Exception&) {
  return nullptr;  // The body is malformed.
}

request_reply repeated_reply(request_sequence sequence, std::string_view kept) {
  if (!kept.empty())
    return {sequence, message::Outcome::DONE, message::Reason::NONE, {}, std::string{kept}};
  return {sequence,
          message::Outcome::UNKNOWN,
          message::Reason::FORGOTTEN,
          "the request was executed earlier under this Idempotency-Key, but its reply was too "
          "large and was not kept; do not retry",
          {}};
}

}  // namespace understudy
