//! Sends the outbox's deliveries to messengers.

use std::sync::Arc;

use meridian_routing::model::outbox::{Delivery, DeliveryId, Destination, DestinationKind};

use super::DeliverySender;
use crate::base::delivery::DeliveryError;
use crate::base::metrics::channels::count_sent;
use crate::engine::driver::Driver;
use crate::features::channels::ChannelGateway;

impl DeliverySender for Arc<ChannelGateway> {
    const KIND: DestinationKind = DestinationKind::Channel;

    async fn send(
        &self,
        _: &Driver,
        id: &DeliveryId,
        delivery: &Delivery,
    ) -> Result<bool, DeliveryError> {
        let Destination::Channel(item) = delivery.destination else {
            return Ok(false);
        };
        self.send_item(&id.chat, item).await
    }

    fn count_attempt(result: &'static str) {
        count_sent(result);
    }
}
