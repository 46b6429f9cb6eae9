#pragma once
/// Pure functions that turn the replies of the partitions into the documents of operator_api.capnp.
/// Only the node that answers the operator needs to know the application's schemas.

#include "actors/entity/entity_host.hpp"
#include "actors/entity/work/stored_record.hpp"

#include <string>
#include <vector>

#include "actors/entity/status/operator_api.capnp.h"
#include "messages/inspection.capnp.h"

namespace understudy {

/// The reply of one partition to an OperatorRequest.
struct partition_reply {
  const entities::hosted_service* service = nullptr;
  std::string bytes;

  auto open() const { return entities::stored_record<message::OperatorReply>{bytes}; }
};

/// Returns the JSON of the serialized struct `bytes`. Throws kj::Exception if there is none.
std::string struct_json(std::string_view bytes, capnp::StructSchema schema);

void write_work_item(message::WorkItem::Builder out, const entities::entity_host& host,
                     message::StoredMessage::Reader work);
/// Writes the pending work in `replies`, or the dead letters, into the list that `init(size)`
/// returns.
void write_work_items(const std::function<capnp::List<message::WorkItem>::Builder(unsigned)>& init,
                      const entities::entity_host& host,
                      const std::vector<partition_reply>& replies, bool dead_letters);

/// `is_parked` is true if a rule selects all work of the type. `now_ms` is the cluster's time.
void write_pending_type(message::PendingType::Builder out, const entities::entity_host& host,
                        const entities::work_type& type, const entities::work_total& total,
                        bool is_parked, std::int64_t now_ms);
/// Returns true if `rule` selects all work of `type`.
bool parks_type(message::ParkRule::Reader rule, const entities::work_type& type);
void write_standing_rule(message::StandingRule::Builder out, const entities::entity_host& host,
                         message::ParkRule::Reader rule);

/// Combines the replies of all partitions to `summarize`.
void write_pending_summary(message::PendingSummary::Builder out, const entities::entity_host& host,
                           const std::vector<partition_reply>& replies);
/// Combines the replies of all partitions to `inspect`.
void write_entity_report(message::EntityReport::Builder out, const entities::entity_host& host,
                         const detail::receiver_info& entity,
                         const std::vector<partition_reply>& replies);

}  // namespace understudy
