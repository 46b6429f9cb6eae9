#pragma once
/// A program in two versions. `Options` is OldOptions in version 1 and NewOptions in version 2.
/// Version 2 can try a payment without changing the balance.

#include <understudy/app.hpp>
#include <understudy/entity.hpp>

#include <atomic>

#include "tests/actors/node/versions.capnp.h"

namespace versions {

inline bool is_trial(OldOptions::Reader) {
  return false;
}
inline bool is_trial(NewOptions::Reader options) {
  return options.getOnlyTry();
}

template <class PayReader>
void apply_payment(PayReader pay, Balance::Builder balance) {
  balance.setPayments(balance.getPayments() + 1);
  if (!is_trial(pay.getOptions())) balance.setValue(balance.getValue() + pay.getAmount());
}

/// Counts the runs of the effect, which are trials or not.
inline std::atomic<int> trial_transfers = 0;
inline std::atomic<int> real_transfers = 0;
inline std::atomic<bool> transfers_fail = false;

template <class Options>
struct transfer : understudy::effect {
  using messages = understudy::list<Pay<Options>>;
  static constexpr bool in_order = false;
  void on(typename Pay<Options>::Reader pay) {
    if (transfers_fail) throw std::runtime_error{"the other bank is down"};
    ++(is_trial(pay.getOptions()) ? trial_transfers : real_transfers);
  }
};

template <class Options>
struct account : understudy::entity<Balance> {
  using requests = understudy::list<Pay<Options>, Order<Options>>;
  static constexpr bool public_state = true;
  static constexpr bool tolerates_repeats = true;

  void on(typename Pay<Options>::Reader pay) { apply_payment(pay, edit()); }
  void on(typename Order<Options>::Reader order) {
    auto pay = order.getToEffect() ? send<Pay<Options>>(understudy::ref<transfer<Options>>{})
               : order.hasTo()     ? send<Pay<Options>>(understudy::ref<account>{order.getTo()})
                                   : timer<Pay<Options>>(std::chrono::seconds{3});
    pay.setAmount(1);
    pay.setOptions(order.getOptions());
  }
};

/// The service is named like the service in the configuration of process_cluster.
template <class Options>
understudy::app bank_app(std::string version) {
  using pay_reader = typename Pay<Options>::Reader;
  understudy::service bank{"kv"};
  bank.add<account<Options>>("account");
  bank.add<transfer<Options>>("transfer");
  bank.on<Pay<Options>, Balance>(
      [](pay_reader pay) { return pay.getName(); },
      [](understudy::record<Balance>& balance, pay_reader pay, Balance::Builder reply) {
        apply_payment(pay, balance.edit());
        reply.setValue(balance.read().getValue());
        reply.setPayments(balance.read().getPayments());
      });
  bank.last_write_wins<Balance>();
  return {.name = "bank", .services = {bank}, .version = std::move(version)};
}

inline understudy::app bank_app_of(int version) {
  return version == 1 ? bank_app<OldOptions>("1.0") : bank_app<NewOptions>("2.0");
}

}  // namespace versions
