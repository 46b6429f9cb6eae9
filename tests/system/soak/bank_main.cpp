// The bank that soak_test.py runs. A transfer passes through a request, a timer, a message, an
// effect and two answers. The handlers count every stage and deduplicate nothing, so that a lost or
// repeated message stays visible in the accounts. The service and the Redis port of kv run beside
// it.
#include <understudy/app.hpp>

#include "actors/node/frontend.hpp"
#include "apps/kv/commands/commands.hpp"
#include "apps/kv/frontend/redis_frontend.hpp"

#include <chrono>
#include <fstream>
#include <stdexcept>

#include "tests/system/soak/bank.capnp.h"

namespace soak {

namespace us = understudy;

/// Appends the name of a transfer and the id of the effect to a file that all nodes share.
struct printer : us::effect {
  using messages = us::list<Receipt>;
  static constexpr bool in_order = false;

  void on(Receipt::Reader receipt) {
    std::ofstream file{"receipts", std::ios::app};
    file << receipt.getName().cStr() << ' ' << id() << '\n';
    if (!file.flush()) throw std::runtime_error{"cannot write the receipt"};
  }
};

struct account : us::entity<Account> {
  using requests = us::list<Transfer>;
  using messages = us::list<Release, Deposit, us::answer<Deposit>, us::answer<Receipt>>;
  static constexpr bool public_state = true;

  void on(Transfer::Reader transfer) {
    edit().setOrdered(read().getOrdered() + 1);
    edit().setBalance(read().getBalance() - transfer.getAmount());
    timer<Release>(std::chrono::milliseconds{transfer.getDelayMs()}, transfer.getName().cStr())
        .setTransfer(transfer);
  }
  void on(Release::Reader release) {
    const auto transfer = release.getTransfer();
    edit().setReleased(read().getReleased() + 1);
    send<Deposit>(us::ref<account>{transfer.getTo()}).setTransfer(transfer);
  }
  void on(Deposit::Reader deposit) {
    edit().setDeposits(read().getDeposits() + 1);
    edit().setBalance(read().getBalance() + deposit.getTransfer().getAmount());
  }
  void on(us::answer<Deposit> deposit) {
    edit().setConfirmed(read().getConfirmed() + 1);
    send<Receipt>(us::ref<printer>{}).setName(deposit.request().getTransfer().getName());
  }
  void on(us::answer<Receipt>) { edit().setCompleted(read().getCompleted() + 1); }
};

}  // namespace soak

int main(int argc, char** argv) {
  understudy::service bank{"bank"};
  bank.add<soak::account>("account").add<soak::printer>("printer");
  return understudy::main(
      argc, argv,
      understudy::app{.name = "soak_bank",
                      .services = {bank, kv::make_service()},
                      .frontends = {std::make_shared<understudy::frontend>(kv::redis_frontend())}});
}
