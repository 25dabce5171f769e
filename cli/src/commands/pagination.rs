//! Fetches all pages of a list.

use crate::error::CliError;

/// Page size of list requests. The API allows 1000.
pub const PAGE_SIZE: u32 = 500;

/// Calls `page` with each next page token, and returns all items in order.
///
/// # Errors
/// Fails if `page` fails, or if a node repeats a token, which would loop forever.
pub async fn fetch_all_pages<T, F>(page: F) -> Result<Vec<T>, CliError>
where
    F: AsyncFn(String) -> Result<(Vec<T>, String), CliError>,
{
    let mut rows = Vec::new();
    let mut token = String::new();
    loop {
        let (mut more, next) = page(token.clone()).await?;
        rows.append(&mut more);
        if next.is_empty() {
            return Ok(rows);
        }
        if next == token {
            return Err(CliError::Failed(
                "the node sent the same page token twice".to_owned(),
            ));
        }
        token = next;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn joins_pages_and_rejects_a_repeated_token() {
        let joined = fetch_all_pages(async |token| match token.as_str() {
            "" => Ok((vec![1, 2], "a".to_owned())),
            _ => Ok((vec![3], String::new())),
        });
        assert_eq!(joined.await.unwrap(), [1, 2, 3]);
        let circle = fetch_all_pages(async |_| Ok((vec![1], "a".to_owned()))).await;
        assert_eq!(
            circle.unwrap_err().to_string(),
            "the node sent the same page token twice"
        );
    }
}
