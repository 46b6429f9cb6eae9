#include "actors/client/pending_batches.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

namespace understudy {

request_sequence pending_batch::first_pending() const {
  const auto offset = std::ranges::find(completed_, false) - completed_.begin();
  return {first_.value + static_cast<std::uint64_t>(offset)};
}

void pending_batch::mark_completed(request_sequence request) {
  completed_[request.value - first_.value] = true;
  --pending_count_;
}

request_sequence pending_batches::reserve(std::size_t count) {
  const auto first = next_sequence_;
  next_sequence_.value += count;
  return first;
}

pending_batch& pending_batches::add(pending_batch&& batch) {
  request_count_ += batch.pending_count();
  return batches_.emplace_back(std::move(batch));
}

pending_batch* pending_batches::find(request_sequence request) {
  // Only the last batch that starts at or before `request` can contain it.
  const auto after = std::upper_bound(batches_.begin(), batches_.end(), request,
                                      [](request_sequence sequence, const pending_batch& batch) {
                                        return sequence < batch.first();
                                      });
  if (after == batches_.begin()) return nullptr;
  auto& batch = *std::prev(after);
  return request < batch.end() ? &batch : nullptr;
}

pending_batch* pending_batches::find_pending(request_sequence request) {
  auto* batch = find(request);
  return batch != nullptr && batch->is_pending(request) ? batch : nullptr;
}

void pending_batches::complete(pending_batch& batch, request_sequence request) {
  batch.mark_completed(request);
  --request_count_;
}

void pending_batches::drop_completed() {
  // A complete batch behind a pending one stays, since erasing it would invalidate references.
  while (!batches_.empty() && batches_.front().is_complete()) batches_.pop_front();
}

}  // namespace understudy
